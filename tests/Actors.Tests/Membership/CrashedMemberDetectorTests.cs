using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Tests.Membership;

/// <summary>Tests the decisions of a single node. The cluster also has members b and c.</summary>
public sealed class CrashedMemberDetectorTests
{
    private static readonly SystemAddress B = new() { Address = "b:1", Uid = 1 };
    private static readonly SystemAddress C = new() { Address = "c:1", Uid = 2 };

    private readonly CrashedMemberDetector _crashed = new();

    [Fact]
    public void Leader_records_a_crash_and_then_removes_the_member()
    {
        _crashed.Disconnected(B);
        Assert.Equal([new CrashedMemberAction.Probe(B)], Take());
        Assert.Empty(Advance(leads: true));
        _crashed.Probed(B, isRefused: true);
        Assert.Equal([new CrashedMemberAction.Record(B)], Advance(leads: true));
        Assert.Empty(Advance(leads: true));
        _crashed.RecordEnded(B, isRecorded: true);
        Assert.Equal([new CrashedMemberAction.Remove(B)], Take());
        // Until the cluster has removed the member, connections to it continue failing.
        _crashed.Disconnected(B);
        Assert.Empty(Advance(leads: true));
        Assert.Empty(Advance(leads: true, C));
        Assert.True(_crashed.IsEmpty);
    }

    [Fact]
    public void Member_whose_port_is_open_stays_and_is_probed_again_after_the_next_disconnection()
    {
        _crashed.Disconnected(B);
        _crashed.Disconnected(B);
        Assert.Equal([new CrashedMemberAction.Probe(B)], Take());
        _crashed.Probed(B, isRefused: false);
        Assert.Empty(Advance(leads: true));
        Assert.True(_crashed.IsEmpty);
        _crashed.Disconnected(B);
        Assert.Equal([new CrashedMemberAction.Probe(B)], Take());
    }

    /// <summary>If the old leader crashed, the others find out before they have elected a new one.</summary>
    [Fact]
    public void Node_that_becomes_leader_removes_a_member_that_crashed_before()
    {
        _crashed.Disconnected(B);
        _crashed.Probed(B, isRefused: true);
        Take();
        Assert.Empty(Advance(leads: false));
        Assert.Equal([new CrashedMemberAction.Record(B)], Advance(leads: true));
    }

    [Fact]
    public void Leader_without_a_majority_removes_nobody_and_tries_again_while_it_leads()
    {
        _crashed.Disconnected(B);
        _crashed.Probed(B, isRefused: true);
        Take();
        Assert.Equal([new CrashedMemberAction.Record(B)], Advance(leads: true));
        _crashed.RecordEnded(B, isRecorded: false);
        Assert.Empty(Advance(leads: false));
        Assert.Equal([new CrashedMemberAction.Record(B)], Advance(leads: true));
    }

    [Fact]
    public void Restarted_process_at_the_same_address_is_another_member()
    {
        var restarted = new SystemAddress { Address = B.Address, Uid = 3 };
        _crashed.Disconnected(B);
        _crashed.Probed(B, isRefused: true);
        Take();
        Assert.Empty(Advance(leads: true, restarted, C));
        _crashed.RecordEnded(B, isRecorded: true);
        Assert.Empty(Take());
    }

    private IReadOnlyList<CrashedMemberAction> Advance(bool leads, params SystemAddress[] members)
    {
        _crashed.Advance(members.Length == 0 ? new HashSet<SystemAddress> { B, C } : members.ToHashSet(), leads);
        return Take();
    }

    private IReadOnlyList<CrashedMemberAction> Take()
    {
        var actions = _crashed.Actions.ToList();
        _crashed.Actions.Clear();
        return actions;
    }
}
