using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Liveness;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Splits;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Sst;
using TiKvActors.Storage.Stores;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Tests.Peers;

/// <summary>
/// Tests the shell of a peer. A peer that stops answers all its callers, because the gateway counts their requests as
/// pending until then. A peer that is destroyed deletes only its own data.
/// </summary>
public sealed class PeerShellTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly StoreEngines _engines;
    private readonly StoredPeerState _start;
    private readonly Host _host;

    public PeerShellTests()
    {
        _engines = StoreEngines.Open(_folder.File("store"));
        var state = new RegionLocalState { State = PeerState.Normal, Region = Host.Region };
        _start = new StoredPeerState(
            1,
            Host.Region.Peers[0],
            state,
            RegionTransitions.InitialApplyState(),
            Campaign: true
        );
        _host = new Host(_engines.Data, _start);
    }

    public void Dispose()
    {
        _engines.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public void Split_that_waits_for_PD_is_answered_when_the_peer_stops()
    {
        var asked = new TestSplit(Host.Context, "m");
        var queued = new TestSplit(Host.Context, "n");
        var taken = new TestSplit(Host.Context, "o");
        _host.Submit(asked, queued);
        _host.Pump();
        _host.Submit(taken);
        _host.Shell.Stopped();
        Assert.All([asked, queued, taken], s => Assert.NotNull(s.Outcome.Error));
    }

    [Fact]
    public void Peer_gets_ticks_while_its_split_waits_for_PD()
    {
        _host.Submit(new TestSplit(Host.Context, "m"));
        _host.TickFor(TimeSpan.FromMinutes(1));
        Assert.False(_host.IsIdle);
    }

    [Fact]
    public void Journal_is_deleted_only_after_its_pending_write()
    {
        _host.HoldsJournal = true;
        _host.Submit(new TestWrite(Host.Context, TimeSpan.MaxValue, Requests.Put("a", "1")));
        _host.Pump();
        var toSuccessor = new RaftMessage
        {
            RegionId = 1,
            FromPeer = new Protocol.Metapb.Peer { Id = 12, StoreId = 2 },
            ToPeer = new Protocol.Metapb.Peer { Id = 13, StoreId = 1 },
            RegionEpoch = new RegionEpoch { ConfVer = 3, Version = 1 },
        };
        _host.Shell.Receive(toSuccessor);
        _host.Pump();
        Assert.False(_host.IsPurging);

        _host.Shell.Persisted(_host.LastSequenceNr);
        _host.Pump();
        Assert.True(_host.IsPurging);
    }

    [Fact]
    public void Read_that_is_about_to_run_is_answered_when_the_peer_stops()
    {
        _host.HoldsApplication = true;
        var read = new TestRead(Host.Context, TimeSpan.MaxValue, "a");
        _host.Submit(new TestWrite(Host.Context, TimeSpan.MaxValue, Requests.Put("a", "1")));
        _host.Pump();
        _host.Submit(read);
        _host.Pump();
        Assert.False(read.Outcome.IsSettled);
        _host.Apply();
        _host.Shell.Stopped();
        Assert.NotNull(read.Outcome.Error);
    }

    /// <summary>
    /// A message created the peer before this store applied the split of the parent region. Meanwhile, a newer peer has
    /// replaced it.
    /// </summary>
    [Fact]
    public void Destroyed_peer_without_data_keeps_what_a_split_has_written_for_its_region()
    {
        var part = new Region(Host.Region) { Id = 2 };
        var host = new Host(_engines.Data, new StoredPeerState(2, part.Peers[0]));
        host.Shell.Receive(
            new RaftMessage
            {
                RegionId = 2,
                FromPeer = new Protocol.Metapb.Peer { Id = 12, StoreId = 2 },
                ToPeer = new Protocol.Metapb.Peer { Id = 13, StoreId = 1 },
                RegionEpoch = new RegionEpoch { ConfVer = 3, Version = 2 },
            }
        );
        host.Pump();
        Assert.True(host.IsPurging);

        using (var batch = _engines.Data.NewBatch())
        {
            batch.PutRegionState(new RegionLocalState { State = PeerState.Normal, Region = part });
            batch.PutApplyState(2, RegionTransitions.InitialApplyState());
            _engines.Data.Write(batch);
        }

        host.Ranges.Own(part);
        host.Shell.JournalPurged();
        host.Pump();
        Assert.True(host.IsStopped);
        Assert.Equal(RegionTransitions.InitialApplyState(), _engines.Data.ReadApplyState(2));
        Assert.Equal([part], host.Ranges.Owned);
    }

    /// <summary>Otherwise the rows would stay until the store starts again.</summary>
    [Fact]
    public void Staged_snapshot_rows_are_deleted_with_their_peer()
    {
        var newer = new Protocol.Metapb.Peer { Id = 13, StoreId = 1 };
        var from = new Protocol.Metapb.Peer { Id = 12, StoreId = 2 };
        var epoch = new RegionEpoch { ConfVer = 3, Version = 1 };
        _host.Shell.Receive(
            new RaftMessage
            {
                RegionId = 1,
                FromPeer = from,
                ToPeer = newer,
                RegionEpoch = epoch,
            }
        );
        _host.Pump();
        Assert.True(_host.IsPurging);

        var engine = _engines.Data;
        using (var staged = new SstReceiver(engine.Staging, StagingId.OfSnapshot(1, 9, 6)))
            staged.Add(
                new SstChunk(0, ColumnFamily.Default, Google.Protobuf.ByteString.Empty, FileHash: null, Last: true)
            );
        var snapshot = new Snapshot
        {
            Metadata = new SnapshotMetadata { Index = 9, Term = 6 },
        };
        _host.Shell.Receive(
            new PeerMessage.SnapshotStaged(new RaftMessage { Message = new Message { Snapshot = snapshot } })
        );
        _host.Pump();
        Assert.Empty(engine.Staging.List());
    }

    [Fact]
    public void Refused_vote_is_reported_with_its_reason()
    {
        var events = _host.Decisions;
        events.Clear();
        _host.Shell.Receive(
            new RaftMessage
            {
                RegionId = 1,
                FromPeer = new Protocol.Metapb.Peer { Id = 12, StoreId = 2 },
                ToPeer = Host.Region.Peers[0],
                RegionEpoch = new RegionEpoch { ConfVer = 3, Version = 1 },
                Message = new Message
                {
                    MsgType = MessageType.MsgRequestPreVote,
                    From = 12,
                    To = 11,
                    Term = 9,
                },
            }
        );
        Assert.Equal("it leads the group", Assert.Single(events).Reason);
    }

    [Fact]
    public void Leader_splits_its_region_at_the_keys_that_a_search_has_found()
    {
        Assert.Equal([false], _host.Measurements);
        _host.Shell.Receive(new SplitCheckResult(1, new RangeSize(5L << 30, 100), IsExact: false, []));
        Assert.Equal([false, true], _host.Measurements);
        _host.Shell.Receive(
            new SplitCheckResult(
                1,
                new RangeSize(5L << 30, 100),
                IsExact: true,
                [Requests.Bytes("h"), Requests.Bytes("p")]
            )
        );
        _host.Pump();
        var asked = Assert.Single(_host.ToPd.OfType<AskBatchSplitRequest>());
        Assert.Equal((2u, SplitReason.Size), (asked.SplitCount, asked.Reason));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Region_that_is_too_large_repeats_its_split(bool findsKeys)
    {
        var size = new RangeSize(5L << 30, 100);
        var refusal = new AskBatchSplitResponse
        {
            Header = new ResponseHeader { Error = new Protocol.Pdpb.Error { Message = "PD is starting" } },
        };
        _host.Shell.Receive(new SplitCheckResult(1, size, IsExact: false, []));
        for (var searches = 1; searches <= 5; searches++)
        {
            Assert.Equal(searches, _host.Measurements.Count(isSearch => isSearch));
            _host.Shell.Receive(
                new SplitCheckResult(1, size, IsExact: findsKeys, findsKeys ? [Requests.Bytes("h")] : [])
            );
            _host.Pump();
            _host.Shell.Receive(refusal);
            _host.TickFor(TimeSpan.FromSeconds(20));
            Assert.False(_host.IsIdle);
        }
    }

    [Fact]
    public void Region_gets_ticks_after_a_late_measurement_until_it_finds_that_it_cannot_be_split()
    {
        var size = new RangeSize(5L << 30, 1);
        _host.TickFor(TimeSpan.FromSeconds(5));
        Assert.True(_host.IsIdle);
        _host.Shell.Receive(new SplitCheckResult(1, size, IsExact: false, []));
        Assert.False(_host.IsIdle);
        _host.Shell.Receive(new SplitCheckResult(1, size, IsExact: true, []));
        _host.TickFor(TimeSpan.FromSeconds(5));
        Assert.True(_host.IsIdle);
    }

    /// <summary>
    /// The known size lacks the rows of the merged region, and the result of an earlier measurement is ignored.
    /// </summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Region_is_measured_again_after_a_merge(bool isMeasured)
    {
        if (isMeasured)
            _host.Shell.Receive(new SplitCheckResult(1, new RangeSize(1_000, 10), IsExact: false, []));
        Assert.Equal([false], _host.Measurements);
        _host.Effects = [new ApplyEffect.MergeEnded(0, RegionTransitions.WithNextVersion(Host.Region))];
        _host.Submit(new TestWrite(Host.Context, TimeSpan.MaxValue, Requests.Put("a", "1")));
        _host.Pump();
        Assert.Equal([false, false], _host.Measurements);
    }

    [Fact]
    public void Heartbeat_has_the_size_of_the_region_and_the_load_since_the_last_one()
    {
        _host.Shell.Receive(new SplitCheckResult(1, new RangeSize(1_000, 10), IsExact: false, []));
        Assert.Equal(1_000ul, Assert.Single(_host.Heartbeats).Statistics.ApproximateSize);
        _host.Written = new WrittenTotals(300, 4, new RangeSize(200, 2));
        _host.Submit(new TestWrite(Host.Context, TimeSpan.MaxValue, Requests.Put("a", "1")));
        _host.Pump();
        Assert.Equal(
            [
                new RegionStatistics
                {
                    ApproximateSize = 1_200,
                    ApproximateKeys = 12,
                    WrittenBytes = 300,
                    WrittenKeys = 4,
                    WriteRequests = 1,
                    Millis = 10_000,
                },
                new RegionStatistics
                {
                    ApproximateSize = 1_200,
                    ApproximateKeys = 12,
                    Millis = 10_000,
                },
            ],
            new[] { _host.NextReport()!, _host.NextReport()! }
        );
    }

    /// <summary>Overwritten rows count twice until then, which may keep PD from merging the region.</summary>
    [Fact]
    public void Idle_region_is_measured_once_more_after_its_last_write()
    {
        var measured = new SplitCheckResult(1, new RangeSize(1_000, 10), IsExact: false, []);
        _host.Submit(new TestWrite(Host.Context, TimeSpan.MaxValue, Requests.Put("a", "1")));
        _host.Pump();
        for (var i = 0; i < 2; i++)
        {
            _host.Shell.Receive(measured);
            _host.TickFor(TimeSpan.FromMinutes(11));
            Assert.Equal([false, false], _host.Measurements);
        }
    }

    [Fact]
    public void Idle_leader_compacts_a_small_log_without_a_tick()
    {
        for (var i = 0; i < 100; i++)
        {
            _host.Submit(new TestWrite(Host.Context, TimeSpan.MaxValue, Requests.Put("a", "1")));
            _host.Pump();
        }

        var last = _host.Shell.Peer!.Raft.LastIndex;
        _host.TickFor(TimeSpan.FromMinutes(1));
        Assert.Equal(last, _host.Shell.Peer.Compaction.CompactedIndex);
        Assert.Equal(0, _host.Counters.Ticks.Value);
    }

    [Fact]
    public void Heartbeat_has_no_size_until_the_region_is_measured() => Assert.Null(_host.NextReport());

    [Fact]
    public void Idle_leader_reports_the_size_that_its_store_has_counted_and_stays_idle()
    {
        _host.Shell.Receive(new SplitCheckResult(1, new RangeSize(1_000, 10), IsExact: false, []));
        _host.TickFor(TimeSpan.FromSeconds(5));
        _host.Shell.Receive(new PeerMessage.Counted(Version: 2, default));
        _host.Shell.Receive(new PeerMessage.Counted(1, new RangeSize(2_000, 20)));
        Assert.Equal(1_000ul, _host.NextReport()!.ApproximateSize);
        _host.Shell.Receive(new PeerMessage.Counted(1, new RangeSize(300, 3)));
        Assert.Equal(
            new RegionStatistics
            {
                ApproximateSize = 300,
                ApproximateKeys = 3,
                Millis = 10_000,
            },
            _host.NextReport()
        );
        Assert.True(_host.IsIdle);
    }

    [Theory]
    [InlineData("Corruption: block checksum mismatch in 000012.sst", true)]
    [InlineData("IO error: While pread: 000012.sst: Input/output error", false)]
    public void Peer_survives_a_failed_read_and_reports_only_damage(string error, bool isDamage)
    {
        _host.Shell.Receive(new PeerMessage.ReadFailed(DiskFaults.Of(error)));
        Assert.Equal(isDamage ? [error] : [], _host.Damage);
        Assert.Equal(1, _host.Counters.FailedReads.Value);
        var put = new TestWrite(Host.Context, TimeSpan.MaxValue, Requests.Put("a", "1"));
        _host.Submit(put);
        _host.Pump();
        Assert.True(put.Outcome is { IsSettled: true, Error: null });
    }

    [Fact]
    public void Peer_that_stops_at_a_damaged_file_reports_it_first()
    {
        var damage = DiskFaults.Of("Corruption: block checksum mismatch in 000012.sst");
        Assert.Throws<PeerFailedException>(() => _host.Shell.Receive(new PeerMessage.ApplyFailed(damage)));
        Assert.Throws<PeerFailedException>(() => _host.Shell.Receive(new JobFailed("reading entries", damage)));
        Assert.Equal([damage.Message, damage.Message], _host.Damage);
    }

    [Fact]
    public void Peer_that_has_lost_its_journal_is_reported_and_makes_way_for_its_successor()
    {
        var host = new Host(_engines.Data, _start with { Apply = new RaftApplyState { AppliedIndex = 9 } });
        Assert.Contains("the journal is empty", Assert.Single(host.Damage));

        host.Shell.Receive(HeartbeatTo(Host.Region.Peers[0].Id));
        host.Pump();
        Assert.True(host.Shell.IsDamaged);

        host.Shell.Receive(HeartbeatTo(13));
        host.Pump();
        host.Shell.JournalPurged();
        host.Pump();
        Assert.True(host.IsStopped);
        Assert.Equal(PeerState.Tombstone, _engines.Data.ReadRegionState(1)!.State);

        static RaftMessage HeartbeatTo(ulong peerId) =>
            new()
            {
                RegionId = 1,
                FromPeer = new Protocol.Metapb.Peer { Id = 12, StoreId = 2 },
                ToPeer = new Protocol.Metapb.Peer { Id = peerId, StoreId = 1 },
                RegionEpoch = new RegionEpoch { ConfVer = 3, Version = 1 },
                Message = new Message
                {
                    MsgType = MessageType.MsgHeartbeat,
                    From = 12,
                    To = peerId,
                    Term = 9,
                },
            };
    }

    private sealed class Decisions : List<RaftDebugEvent>, IRegionEventListener
    {
        public void RaftDecided(ulong regionId, ulong peerId, RaftDebugEvent decision) => Add(decision);
    }

    /// <summary>
    /// A host whose journal responds immediately. Its other components do so, too, or never respond. A test can hold
    /// the applier.
    /// </summary>
    private sealed class Host : TimeProvider, IPeerActor, IPeerJournal, IPeerApplier, IPeerTransport, IPeerWorkers
    {
        public static readonly Region Region = new()
        {
            Id = 1,
            RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 },
            Peers =
            {
                new Protocol.Metapb.Peer { Id = 11, StoreId = 1 },
            },
        };

        public static readonly TimeSpan HeartbeatInterval = TimeSpan.FromSeconds(10);

        private readonly List<Action> _later = [];
        private readonly List<(TimeSpan At, object Message)> _scheduled = [];
        private readonly MonotonicClock _clock;
        private ulong _handedOut;
        private PeerTickFilter? _peerTicks;

        public Host(IDataEngine engine, StoredPeerState start)
        {
            var config = new PeerConfig
            {
                StoreId = 1,
                Raft = new RaftConfig { Id = 1 },
            };
            _clock = new MonotonicClock(this);
            var store = new StoreContext(
                ClusterId: 1,
                config,
                new SharedPeerResources(new(100)),
                _clock,
                Ticks,
                new StoreLiveness(config.Raft, 1, () => 0),
                engine,
                Ranges,
                new ReadProgressTable(),
                Counters
            );
            var context = new PeerContext(store, start, Decisions);
            Now = TimeSpan.FromSeconds(10);
            Shell = new PeerShell(context, start, this, this, this, this, this);
            Shell.Start(new RecoveredLog());
            Pump();
        }

        public static Context Context =>
            new()
            {
                RegionId = 1,
                RegionEpoch = Region.RegionEpoch,
                Peer = Region.Peers[0],
            };

        public PeerShell Shell { get; }

        public bool HoldsApplication { get; set; }

        public bool HoldsJournal { get; set; }

        public bool IsPurging { get; private set; }

        public bool IsIdle => !_peerTicks!.AreNeeded;

        public bool IsStopped { get; private set; }

        public void Submit(params RegionRequest[] requests) => Shell.Receive(new PeerMessage.Submit(requests));

        public void Pump()
        {
            while (_later.Count > 0)
            {
                Action[] now = [.. _later];
                _later.Clear();
                foreach (var step in now)
                    step();
            }
        }

        public void Apply() => Shell.Receive(new PeerMessage.Applied(_handedOut, Effects, null, Written));

        /// <summary>The effects that the applier reports for all further entries.</summary>
        public IReadOnlyList<ApplyEffect> Effects { get; set; } = [];

        public WrittenTotals Written { get; set; }

        /// <summary>An item for each requested measurement: true if it searches for split keys.</summary>
        public List<bool> Measurements { get; } = [];

        public List<Google.Protobuf.IMessage> ToPd { get; } = [];

        public List<RegionHeartbeat> Heartbeats { get; } = [];

        public void TickAfter(TimeSpan time)
        {
            Now += time;
            Ticks.Advance(Now);
            if (_peerTicks!.IsDue())
                Shell.Receive(PeerMessage.Tick.Instance);
            foreach (var due in _scheduled.FindAll(s => s.At <= Now))
            {
                _scheduled.Remove(due);
                Shell.Receive(due.Message);
            }

            Pump();
        }

        /// <summary>Returns the statistics in the store's next report to PD.</summary>
        public RegionStatistics? NextReport()
        {
            TickAfter(HeartbeatInterval);
            return TakeHeartbeat().Statistics;
        }

        private RegionHeartbeat TakeHeartbeat() =>
            Assert.Single(Counters.Leaderships.Current).TakeHeartbeat(TimeSpan.MinValue, _clock.Now)!;

        public void TickFor(TimeSpan time)
        {
            for (var end = Now + time; Now < end; )
                TickAfter(TimeSpan.FromMilliseconds(100));
        }

        public TimeSpan Now { get; private set; }

        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public override long GetTimestamp() => Now.Ticks;

        public Random NewRandom() => new(1);

        public RangeOwnership Ranges { get; } = new();

        public StoreCounters Counters { get; } = new();

        public StoreTickCounter Ticks { get; } = new(TimeSpan.FromMilliseconds(100));

        public Decisions Decisions { get; } = [];

        public long LastSequenceNr { get; private set; }

        public void Persist(RaftAdvanced advanced)
        {
            var sequenceNr = ++LastSequenceNr;
            if (!HoldsJournal)
                _later.Add(() => Shell.Persisted(sequenceNr));
        }

        public void Apply(IReadOnlyList<Entry> entries, bool isAwaited)
        {
            if (entries.Count == 0)
                return;
            _handedOut = entries[^1].Index;
            if (!HoldsApplication)
                _later.Add(Apply);
        }

        public void PumpLater() => _later.Add(Shell.Pump);

        public void Serve(ReadProgress progress, PeerTickFilter ticks) => _peerTicks = ticks;

        public void TellLater(object message, TimeSpan delay) => _scheduled.Add((Now + delay, message));

        public void Register(RegionApplier applier) { }

        public void TellPd(Google.Protobuf.IMessage message) => ToPd.Add(message);

        public void Measure(Region region, RegionLimits? splitAt) => Measurements.Add(splitAt is not null);

        public void Read(IReadOnlyList<ReadTask> reads, IReadOnlyList<EvaluateCommandTask> decisions) =>
            throw new NotSupportedException();

        public void SaveSnapshot(long sequenceNr, RaftTruncated snapshot) => throw new NotSupportedException();

        public void DeleteEvents(long toSequenceNr) => throw new NotSupportedException();

        public void DeleteSnapshots(long toSequenceNr) => throw new NotSupportedException();

        public void Purge() => IsPurging = true;

        public void ReadLog(LogReadTask task) => throw new NotSupportedException();

        public void Unregister() => _later.Add(() => Shell.Receive(new PeerMessage.ApplierReleased(0)));

        public void Resolve(ResolveTsRequest query) => throw new NotSupportedException();

        public void RunSlow(string what, Func<object> work) => _later.Add(() => Shell.Receive(work()));

        public void RunUpload(string what, Func<object> work) => throw new NotSupportedException();

        public void RunSync(string what, Func<object> work) => throw new NotSupportedException();

        public void Send(IReadOnlyList<RaftMessage> messages) => throw new NotSupportedException();

        public void TellStore(StoreMessage message)
        {
            switch (message)
            {
                case StoreMessage.HeartbeatDue:
                    Heartbeats.Add(TakeHeartbeat());
                    break;
                case StoreMessage.ReplicaDamaged damaged:
                    Damage.Add(damaged.Damage);
                    break;
                case not StoreMessage.PeerDestroyed:
                    throw new NotSupportedException();
            }
        }

        public void MakeSnapshot(SnapshotRequest request) => throw new NotSupportedException();

        public List<string> Damage { get; } = [];

        public void Stop() => IsStopped = true;
    }
}
