using System.Collections.Immutable;
using System.Runtime.CompilerServices;
using Akka.Actor;
using Akka.Configuration;
using Akka.Persistence;
using TiKvActors.Actors.Meta;

namespace TiKvActors.Actors.Tests.Placement;

/// <summary>The replicated journal, which refuses or holds back writes when a test says so.</summary>
internal sealed class RefusingJournal(Config config) : ReplicatedJournal(config)
{
    private static readonly ConditionalWeakTable<ActorSystem, StrongBox<bool>> _refusals = [];

    private static readonly ConditionalWeakTable<ActorSystem, Task> _holds = [];

    private readonly ActorSystem _system = Context.System;

    /// <param name="rejects">True if the journal rejects the write; false if the write fails.</param>
    public static void RefuseNext(ActorSystem system, bool rejects) =>
        _refusals.Add(system, new StrongBox<bool>(rejects));

    /// <summary>Makes writes wait until a task has completed.</summary>
    public static void Hold(ActorSystem system, Task until) => _holds.AddOrUpdate(system, until);

    protected override async Task<IImmutableList<Exception>?> WriteMessagesAsync(
        IEnumerable<AtomicWrite> messages,
        CancellationToken cancellationToken
    )
    {
        if (_holds.TryGetValue(_system, out var until))
            await until;
        if (!_refusals.TryGetValue(_system, out var rejects))
            return await base.WriteMessagesAsync(messages, cancellationToken);
        _refusals.Remove(_system);
        var cause = new InvalidOperationException("the test refuses this write");
        return rejects.Value ? [.. messages.Select(_ => cause)] : throw cause;
    }
}
