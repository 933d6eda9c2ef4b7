using System.Diagnostics;
using Akka.Actor;
using Akka.Persistence;
using Akka.Persistence.Journal;

namespace TiKvActors.Benchmarks.Journals;

/// <summary>Makes an entity persist events, and respond with its number of events.</summary>
/// <param name="Events">0 only asks for the number.</param>
internal sealed record Add(string Id, int Events, string? Tag = null);

/// <summary>An entity whose events have 100 bytes, and begin with the time at which they were persisted.</summary>
internal sealed class Counter : ReceivePersistentActor
{
    private long _count;

    public Counter(string id)
    {
        PersistenceId = id;
        Recover<byte[]>(_ => _count++);
        Command<Add>(add => add.Events == 0, _ => Sender.Tell(_count));
        Command<Add>(add =>
        {
            var last = _count + add.Events;
            PersistAll(Enumerable.Range(0, add.Events).Select(_ => NewEvent(add.Tag)), _ =>
            {
                _count++;
                if (_count == last)
                    Sender.Tell(_count);
            });
        });
    }

    public override string PersistenceId { get; }

    private static object NewEvent(string? tag)
    {
        var bytes = new byte[100];
        Random.Shared.NextBytes(bytes);
        BitConverter.TryWriteBytes(bytes, Stopwatch.GetTimestamp());
        return tag is null ? bytes : new Tagged(bytes, [tag]);
    }
}
