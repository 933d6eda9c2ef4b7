using Google.Protobuf;
using TiKvActors.Placement.Etcd;
using TiKvActors.Placement.SafePoints;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Tests;

/// <summary>Tests when PD moves the safe points on its own, and how far.</summary>
public sealed class GcPolicyTests
{
    private const ulong Cluster = 42;
    private const long Start = 1_700_000_000_000;
    private const long Minute = 60_000;

    private static readonly PdConfig _config = new(1, APIVersion.V2)
    {
        Gc = new GcPolicy(LifeTime: TimeSpan.FromMinutes(10), Interval: TimeSpan.FromMinutes(5)),
    };

    private readonly List<IMessage> _journal = [];
    private PdState _pd = new(_config, ByteString.CopyFrom(1));
    private long _wall = Start;

    public GcPolicyTests()
    {
        Persist(_pd.Start(ClusterInitialization.New(_config, Cluster)));
        Ask<PutStoreResponse>(
            new PutStoreRequest
            {
                Store = new Store { Id = 1, Address = "host:1" },
            }
        );
        _wall += Minute;
    }

    [Fact]
    public void Safe_point_does_not_move_without_transactions()
    {
        Assert.Equal(0ul, Begin());
        _wall += 100 * Minute;
        // This timestamp goes to a store, not to a client's transaction.
        Persist([_pd.ExtendTimestamps(_wall + 3_000, TimeSpan.Zero)]);
        _pd.NoteTimestamps(
            new TsoRequest
            {
                Header = new RequestHeader { ClusterId = Cluster, SenderId = 1 },
            },
            _wall
        );
        Assert.Equal(0ul, Begin());
    }

    [Fact]
    public void Safe_point_stays_while_TiDB_uses_the_cluster()
    {
        Issue();
        _pd.NoteTidb(new TidbGcConstraints(MovesSafePoints: true));
        Assert.Equal(0ul, Begin());
        Assert.Equal(0ul, Ask<GetGCStateResponse>(new GetGCStateRequest()).LifeTimeMillis);
        _pd.NoteTidb(new TidbGcConstraints(MovesSafePoints: false));
        Assert.Equal(At(_wall - 10 * Minute), Run());
    }

    [Fact]
    public void Oldest_transaction_of_a_TiDB_in_a_keyspace_holds_the_safe_point_back()
    {
        Issue();
        var oldest = At(_wall - 60 * Minute);
        var keys = new EtcdKeyTable();
        Report("a", $"{oldest + 7}");
        Report("b", $"{oldest}");
        Report("c", "nonsense");
        Assert.Equal(oldest - 1, Run());
        var barriers = Ask<GetGCStateResponse>(new GetGCStateRequest()).GcState.GcBarriers;
        Assert.Equal("tidb-transactions", Assert.Single(barriers).BarrierId);

        // A report that comes too late must not move the safe point back.
        Report("a", $"{oldest - 100}");
        Assert.Equal(0ul, Begin());
        Report("a", $"{At(_wall)}");
        Report("b", $"{At(_wall)}");
        Assert.Equal(At(_wall - 10 * Minute), Run());

        void Report(string server, string timestamp)
        {
            var pair = new Protocol.Mvccpb.KeyValue
            {
                Key = ByteString.CopyFromUtf8($"/tidb/server/minstartts/{server}"),
                Value = ByteString.CopyFromUtf8(timestamp),
                ModRevision = keys.Revision + 1,
                Version = 1,
            };
            keys.Write(pair);
            _pd.NoteTidb(TidbGcConstraints.In(keys));
        }
    }

    [Fact]
    public void GC_safe_point_of_TiDB_waits_until_PD_has_resolved_the_locks_in_keyspaces()
    {
        Issue();
        _pd.NoteTidb(new TidbGcConstraints(MovesSafePoints: true));
        var update = new UpdateGCSafePointRequest { SafePoint = At(_wall - 60 * Minute) };
        Assert.Equal(0ul, Ask<UpdateGCSafePointResponse>(update).NewSafePoint);
        Assert.Equal(update.SafePoint, Run());
        Assert.Equal(update.SafePoint, Ask<UpdateGCSafePointResponse>(update).NewSafePoint);
        Assert.Equal(0ul, Begin());
    }

    [Fact]
    public void Barrier_holds_the_safe_point_of_TiDB_back()
    {
        _pd.NoteTidb(new TidbGcConstraints(MovesSafePoints: true));
        var barrier = At(_wall - 60 * Minute);
        Ask<SetGCBarrierResponse>(
            new SetGCBarrierRequest
            {
                BarrierId = "backup",
                BarrierTs = barrier,
                TtlSeconds = 60,
            }
        );
        Ask<UpdateGCSafePointResponse>(new UpdateGCSafePointRequest { SafePoint = At(_wall) });
        Assert.Equal(barrier, Run());
    }

    [Theory]
    [InlineData("UpdateGCSafePoint")]
    [InlineData("AdvanceTxnSafePoint")]
    [InlineData("UpdateServiceGCSafePoint")]
    public void Client_with_its_own_GC_keeps_its_versions_until_a_day_after_its_last_run(string method)
    {
        Issue();
        var ofPd = Run();
        // PD is ahead, so this request moves nothing.
        KeepThreeHours();
        Assert.Equal(("client-gc", ofPd), State().GcBarriers.Select(b => (b.BarrierId, b.BarrierTs)).Single());
        _wall += 240 * Minute;
        Issue();
        Assert.Equal(0ul, Begin());

        KeepThreeHours();
        Ask<AdvanceGCSafePointResponse>(new AdvanceGCSafePointRequest { Target = State().TxnSafePoint });
        // Versions stay until PD has resolved the locks in keyspaces.
        Assert.Equal(ofPd, State().GcSafePoint);
        Assert.Equal(At(_wall - 180 * Minute), Run());

        _wall += 24 * 60 * Minute;
        Assert.Equal(0ul, Begin());
        _wall++;
        Assert.Equal(At(_wall - 10 * Minute), Run());

        void KeepThreeHours()
        {
            var target = At(_wall - 180 * Minute);
            IPdRequest request = method switch
            {
                "UpdateGCSafePoint" => new UpdateGCSafePointRequest { SafePoint = target },
                "AdvanceTxnSafePoint" => new AdvanceTxnSafePointRequest { Target = target },
                _ => new UpdateServiceGCSafePointRequest
                {
                    ServiceId = ByteString.CopyFromUtf8("gc_worker"),
                    SafePoint = target,
                    TTL = long.MaxValue,
                },
            };
            request.Header = new RequestHeader { ClusterId = Cluster };
            Persist(_pd.Process(request, Now, _wall)!.Value.Events);
        }
    }

    [Fact]
    public void Barrier_of_a_client_ends_when_TiDB_takes_over()
    {
        Ask<UpdateGCSafePointResponse>(new UpdateGCSafePointRequest { SafePoint = At(Start) });
        _pd.NoteTidb(new TidbGcConstraints(MovesSafePoints: true));
        Ask<UpdateGCSafePointResponse>(new UpdateGCSafePointRequest { SafePoint = At(_wall) });
        Assert.Equal(At(_wall), Run());
        Assert.Empty(State().GcBarriers);
    }

    [Fact]
    public void Safe_point_follows_the_clock_at_a_fixed_distance()
    {
        Issue();
        Assert.Equal(At(_wall - 10 * Minute), Run());
        Assert.Equal(0ul, Begin());
        _wall += 5 * Minute - 1;
        Issue();
        Assert.Equal(0ul, Begin());
        _wall++;
        Assert.Equal(At(_wall - 10 * Minute), Run());
        // After the last transaction, the safe point moves once more, and then stays.
        _wall += 20 * Minute;
        Assert.Equal(At(_wall - 10 * Minute), Run());
        _wall += 20 * Minute;
        Assert.Equal(0ul, Begin());
    }

    [Fact]
    public void Barrier_holds_back_the_safe_point()
    {
        Issue();
        var held = At(Start + Minute);
        Ask<SetGCBarrierResponse>(
            new SetGCBarrierRequest
            {
                BarrierId = "backup",
                BarrierTs = held,
                TtlSeconds = 60 * 60,
            }
        );
        _wall += 30 * Minute;
        Issue();
        Assert.Equal(held, Run());
        _wall += 10 * Minute;
        Assert.Equal(0ul, Begin());
        Ask<DeleteGCBarrierResponse>(new DeleteGCBarrierRequest { BarrierId = "backup" });
        Assert.Equal(At(_wall - 10 * Minute), Run());
    }

    [Fact]
    public void New_PD_resumes_the_garbage_collection_of_its_predecessor()
    {
        Issue();
        var begun = Begin();
        Assert.Equal(At(_wall - 10 * Minute), begun);
        for (byte incarnation = 2; incarnation < 4; incarnation++)
        {
            BeginPd(incarnation);
            _wall += Minute;
            Assert.Equal(begun, Begin());
        }

        Assert.Equal(begun, Run());
        Assert.Equal(0ul, Begin());
    }

    [Fact]
    public void Clients_can_renew_barriers_that_expired_while_PD_was_down()
    {
        Issue();
        var held = At(_wall);
        Run();
        _wall += 30 * Minute;
        BeginPd(2);
        Issue();
        Assert.Equal(0ul, Begin());
        _wall += Minute / 2;
        Ask<SetGCBarrierResponse>(
            new SetGCBarrierRequest
            {
                BarrierId = "client",
                BarrierTs = held,
                TtlSeconds = 60 * 60,
            }
        );
        _wall += Minute / 2;
        Assert.Equal(held, Run());
    }

    [Fact]
    public void GC_state_shows_the_problem_of_the_last_run()
    {
        _pd.Process(new GcEnded("region 7 has no leader"), Now, _wall);
        var state = Ask<GetGCStateResponse>(new GetGCStateRequest());
        Assert.Equal(
            ("region 7 has no leader", 600_000ul, 300_000ul),
            (state.Problem, state.LifeTimeMillis, state.RunIntervalMillis)
        );
        _pd.Process(new GcEnded(""), Now, _wall);
        Assert.Empty(Ask<GetGCStateResponse>(new GetGCStateRequest()).Problem);
    }

    private static ulong At(long milliseconds) => (ulong)TimestampLayout.Compose(milliseconds, 0);

    private GCState State() => Ask<GetGCStateResponse>(new GetGCStateRequest()).GcState;

    private TimeSpan Now => TimeSpan.FromMilliseconds(_wall - Start);

    private void BeginPd(byte incarnation)
    {
        _pd = new PdState(_config, ByteString.CopyFrom(incarnation));
        foreach (var e in _journal)
            _pd.Apply(e);
        Persist(_pd.Start([]));
    }

    /// <summary>Issues a timestamp to a client, as for a new transaction.</summary>
    private void Issue()
    {
        Persist([_pd.ExtendTimestamps(_wall + 3_000, TimeSpan.Zero)]);
        _pd.NoteTimestamps(new TsoRequest { Header = new RequestHeader { ClusterId = Cluster } }, _wall);
    }

    private ulong Begin()
    {
        var decision = _pd.Process(StartGcIfDue.Instance, Now, _wall)!.Value;
        Persist(decision.Events);
        return Assert.IsType<AdvanceTxnSafePointResponse>(decision.Response).NewTxnSafePoint;
    }

    /// <summary>Runs a GC to its end.</summary>
    private ulong Run()
    {
        var safePoint = Begin();
        Assert.Equal(
            safePoint,
            Ask<AdvanceGCSafePointResponse>(
                new AdvanceGCSafePointRequest { Target = safePoint, HasResolvedKeyspaces = true }
            ).NewGcSafePoint
        );
        return safePoint;
    }

    private T Ask<T>(IPdRequest request)
        where T : IPdResponse
    {
        request.Header = new RequestHeader { ClusterId = Cluster };
        var decision = _pd.Process(request, Now, _wall)!.Value;
        Persist(decision.Events);
        var response = Assert.IsType<T>(decision.Response);
        Assert.Null(response.Header.Error);
        return response;
    }

    private void Persist(IEnumerable<IMessage> events)
    {
        foreach (var e in events)
        {
            _journal.Add(e);
            _pd.Apply(e);
        }
    }
}
