using System.Collections.Immutable;
using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Network;
using TiKvActors.Placement.Members;
using TiKvActors.Protocol;
using Verdict = TiKvActors.Protocol.MetaMembersResponse.Types.Verdict;

namespace TiKvActors.Actors.Placement;

/// <summary>
/// Carries out the decisions of PD's <see cref="MemberChecker"/>, in rounds. A round that fails is not resumed: the
/// next one decides again. Only for PD's actor.
/// </summary>
internal sealed class PdMemberUpdater(ActorSystem system, IActorRef pd, ILoggingAdapter log)
{
    private static readonly TimeSpan _interval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan _askTimeout = TimeSpan.FromSeconds(5);

    private readonly MetaClient _group = MetaClient.Get(system);
    private Task _round = Task.CompletedTask;
    private TimeSpan _notBefore;

    /// <summary>Starts a round in the background if one is due.</summary>
    public void Update(TimeSpan now)
    {
        if (!_round.IsCompleted || now < _notBefore)
            return;
        _notBefore = now + _interval;
        _round = RunRoundAsync();
    }

    private async Task RunRoundAsync()
    {
        var listed = await MembersProxy.AskAsync(_group, new MetaMembersRequest { List = new() }).ConfigureAwait(false);
        if (listed.Verdict != Verdict.Accepted)
            return;
        var errors = ImmutableDictionary<string, string>.Empty;
        var step = await DecideAsync().ConfigureAwait(false);
        while (step?.NodeToAsk is { } node)
        {
            errors = errors.Add(node, await CheckRestartAsync(node).ConfigureAwait(false));
            step = await DecideAsync().ConfigureAwait(false);
        }

        if (step?.Change is not { } change)
            return;
        var response = await MembersProxy.AskAsync(_group, change).ConfigureAwait(false);
        if (response.Verdict == Verdict.Accepted)
            log.MetaMembersChanged(step.Progress);
        else
            log.MetaMembersNotChanged(step.Progress, response.Reason);

        Task<MemberStep?> DecideAsync() =>
            pd.TryAskAsync<MemberStep>(new MemberObservation(listed.Members, errors), _askTimeout);
    }

    private async Task<string> CheckRestartAsync(string node)
    {
        var response = await system
            .ActorAt(node, NodePaths.ClusterName)
            .TryAskAsync<SafeToStopResponse>(new SafeToStopRequest { Address = node }, _askTimeout)
            .ConfigureAwait(false);
        return response is null ? "it does not respond" : string.Join("; ", response.Reasons);
    }
}
