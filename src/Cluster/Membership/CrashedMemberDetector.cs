using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Membership;

/// <summary>An action that <see cref="CrashedMemberDetector"/> requests.</summary>
internal closed record CrashedMemberAction(SystemAddress Member)
{
    /// <summary>Determine whether the member's process still listens. The result must always be reported.</summary>
    public sealed record Probe(SystemAddress Member) : CrashedMemberAction(Member);

    /// <summary>Record the crash in the meta group. The end of the attempt must always be reported.</summary>
    public sealed record Record(SystemAddress Member) : CrashedMemberAction(Member);

    public sealed record Remove(SystemAddress Member) : CrashedMemberAction(Member);
}

/// <summary>
/// Decides which members of the Akka cluster to remove because their process has crashed
/// (docs/internals/adr/0010-crashed-members.md). A process that is only slow or paused keeps its port open, so it is
/// never removed here.
/// <code>
///   Probing ──(the port refuses connections)──► Crashed ──(this node leads the meta group)──► Recording ──► Recorded
/// </code>
/// The caller executes the <see cref="Actions"/>.
/// </summary>
internal sealed class CrashedMemberDetector
{
    private enum Step
    {
        Probing,
        Crashed,
        Recording,
        Recorded,
    }

    private readonly Dictionary<SystemAddress, Step> _steps = [];

    public List<CrashedMemberAction> Actions { get; } = [];

    /// <summary>Whether <see cref="Advance"/> has nothing to do.</summary>
    public bool IsEmpty => _steps.Count == 0;

    /// <summary>Called when the connection to a member was lost or could not be made.</summary>
    public void Disconnected(SystemAddress member)
    {
        if (_steps.TryAdd(member, Step.Probing))
            Actions.Add(new CrashedMemberAction.Probe(member));
    }

    /// <param name="isRefused">
    /// Whether no process listens at the member's address. A system that ended never comes back under its uid.
    /// </param>
    public void Probed(SystemAddress member, bool isRefused)
    {
        if (!_steps.ContainsKey(member))
            return;
        if (isRefused)
            _steps[member] = Step.Crashed;
        else
            _steps.Remove(member);
    }

    /// <param name="members">All members of the cluster, including those that are down.</param>
    /// <param name="leads">Whether this node is the leader of the meta group, as far as it knows.</param>
    public void Advance(IReadOnlySet<SystemAddress> members, bool leads)
    {
        foreach (var (member, step) in _steps.ToList())
        {
            if (!members.Contains(member))
            {
                _steps.Remove(member);
            }
            else if (step == Step.Crashed && leads)
            {
                _steps[member] = Step.Recording;
                Actions.Add(new CrashedMemberAction.Record(member));
            }
        }
    }

    /// <param name="isRecorded">False if the meta group did not accept the record, or its response is missing.</param>
    public void RecordEnded(SystemAddress member, bool isRecorded)
    {
        if (!_steps.ContainsKey(member))
            return;
        _steps[member] = isRecorded ? Step.Recorded : Step.Crashed;
        if (isRecorded)
            Actions.Add(new CrashedMemberAction.Remove(member));
    }
}
