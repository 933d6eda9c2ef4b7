using TiKvActors.Actors.Placement;
using TiKvActors.Cluster.History;
using TiKvActors.Placement.Operators;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using Store = TiKvActors.Protocol.Metapb.Store;

namespace TiKvActors.Actors.Tests.Placement;

public sealed class PdEventRecorderTests
{
    private readonly EventLog _log = new(TimeProvider.System);

    [Fact]
    public void Only_changes_of_the_stores_are_events()
    {
        var pd = new PdEventRecorder(_log);
        var one = new Store { Id = 1, Address = "a:1" };
        var two = new Store { Id = 2, Address = "b:1" };
        pd.Started("a:1", [(one, StoreCondition.Up)]);
        foreach (
            var condition in new[]
            {
                StoreCondition.Up,
                StoreCondition.Disconnected,
                StoreCondition.Disconnected,
                StoreCondition.Up,
            }
        )
            pd.NoteStores([(one, condition), (two, StoreCondition.Up)]);
        Assert.Equal(
            [
                "PD started on a:1",
                "Store 2 at b:1 was registered",
                "Store 1 at a:1 is disconnected: it sends no heartbeats",
                "Store 1 at a:1 is up again",
            ],
            _log.Read().Reverse().Select(e => e.Text)
        );
    }

    [Fact]
    public void Ended_operator_names_its_kind_stores_reason_and_outcome()
    {
        var goal = new OperatorGoal(7, "balance-region", "store 1 is fuller", ScheduleLimitKind.Region)
        {
            Stores = [2, 3, 4],
            Leader = 4,
        };
        new PdEventRecorder(_log).OperatorEnded(
            new RegionOperator(goal, TimeSpan.Zero)
            {
                Status = OperatorStatus.Cancel,
                EndedAt = TimeSpan.FromSeconds(1.5),
                Detail = "why",
            }
        );
        var ended = Assert.Single(_log.Read());
        Assert.Equal((NodeEvent.Types.Kind.Move, 7ul), (ended.Kind, ended.RegionId));
        Assert.Equal(
            "Operator balance-region of region 7 (voters on stores 2, 3, 4; leader on store 4; store 1 is fuller) "
                + "was cancelled after 1.5 s: why",
            ended.Text
        );
    }
}
