using System.Buffers.Binary;
using Google.Protobuf;
using TiKvActors.Placement.SafePoints;
using TiKvActors.Placement.Scheduling;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Regions;
using Peer = TiKvActors.Protocol.Metapb.Peer;
using Region = TiKvActors.Protocol.Metapb.Region;
using SplitRequest = TiKvActors.Protocol.RaftCmdpb.SplitRequest;

namespace TiKvActors.Placement.Tests.Scheduling;

/// <summary>
/// A cluster without faults that executes PD's steps immediately, by the regions' own rules. It is described in lines
/// such as <c>store 1 zone=a</c> and <c>region 1 2 3 size=96 times=10</c>: the first store leads. Sizes are in MiB.
/// </summary>
internal sealed class SimulatedCluster
{
    private const ulong Cluster = 42;

    private sealed class SimulatedRegion(Region region, ulong leader)
    {
        public Region Config { get; set; } = region;

        public ulong Leader { get; set; } = leader;

        public ulong Term { get; set; } = 6;

        public TimeSpan SplitAt { get; set; }

        /// <summary>The last short heartbeat; null if PD has not accepted it.</summary>
        public RegionHeartbeat? Reported { get; set; }

        public RegionStatistics Statistics { get; init; } = new();

        /// <summary>
        /// What each peer would hash, by its id; 0 if it is not listed. A new peer gets a copy of the leader's.
        /// </summary>
        public Dictionary<ulong, ulong> Contents { get; init; } = [];

        public Peer PeerOn(ulong storeId) => Config.Peers.Single(p => p.StoreId == storeId);
    }

    private readonly PdConfig _config;
    private PdState _pd;
    private byte _incarnations;
    private readonly Random _random = new(1);
    private readonly SortedDictionary<ulong, SimulatedRegion> _regions = [];
    private readonly HashSet<ulong> _silent = [];

    /// <summary>The peers whose rows can't be read, with the error.</summary>
    private readonly Dictionary<ulong, string> _unreadable = [];
    private readonly Dictionary<ulong, StoreStats> _stats = [];
    private readonly Queue<(SimulatedRegion Region, RegionHeartbeatResponse Step)> _waitingSteps = [];
    private readonly Dictionary<ulong, ByteString> _knownIncarnations = [];
    private int _depth;

    public SimulatedCluster(string description, SchedulingConfig? scheduling = null, params string[] schedulers)
    {
        var lines = description
            .Split('\n', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
            .Select(l => l.Split(' '))
            .ToList();
        var replicas = lines.First(l => l[0] == "region").Skip(1).TakeWhile(w => ulong.TryParse(w, out _)).Count();
        var choosesSize = lines.Exists(l => l is ["split-size", "auto"]);
        _config = new PdConfig(replicas, APIVersion.V2, 1000)
        {
            Scheduling = scheduling ?? new SchedulingConfig(),
            Schedulers = schedulers,
            SplitLimits = choosesSize ? RegionLimits.Largest : new RegionLimits(96 << 20, 960_000),
            ChoosesSplitSize = choosesSize,
        };
        _pd = new PdState(_config, ByteString.CopyFrom(_incarnations++));
        var version = lines.Find(l => l[0] == "version") is [_, var held] ? uint.Parse(held) : ClusterVersions.Newest;
        Persist(_pd.Start(ClusterInitialization.New(_config, Cluster, version)));
        foreach (var line in lines.Where(l => l[0] == "store"))
            StartStore(ulong.Parse(line[1]), line[2..]);
        foreach (var line in lines.Where(l => l[0] == "region"))
            AddRegions(line[1..]);
        var keys = _regions
            .Values.Skip(1)
            .Select((r, i) => (Region: r, Key: ByteString.CopyFromUtf8($"{i:000000}")))
            .ToList();
        var last = _regions.Values.First();
        foreach (var (region, key) in keys)
        {
            last.Config.EndKey = region.Config.StartKey = key;
            last = region;
        }

        Beat();
    }

    /// <summary>The time since the cluster's start.</summary>
    public TimeSpan Now { get; private set; } = TimeSpan.FromHours(1);

    /// <summary>Whether PD's steps get lost on their way to the regions.</summary>
    public bool LosesSteps { get; set; }

    /// <summary>Whether a step takes a few seconds, so that schedulers see operators that are half done.</summary>
    public bool StepsTakeTime { get; init; }

    /// <summary>How often PD could process other commands during the last one.</summary>
    public int Interruptions { get; private set; }

    /// <summary>Whether merges begin, but are then rolled back.</summary>
    public bool RollsBackMerges { get; set; }

    /// <summary>The stores whose peers the leaders report as not caught up.</summary>
    public HashSet<ulong> Lagging { get; } = [];

    /// <summary>The number of steps that the regions have executed.</summary>
    public int Steps { get; private set; }

    /// <summary>The number of short heartbeats that the regions have sent.</summary>
    public int Heartbeats { get; private set; }

    /// <summary>The ids of the regions whose replicas have hashed their rows, in this order.</summary>
    public List<ulong> Verified { get; } = [];

    /// <summary>The smallest number of voters that a region has had after a step.</summary>
    public int FewestVoters { get; private set; } = int.MaxValue;

    public RequestHeader Header => new() { ClusterId = Cluster };

    // ---- Events

    public void StartStore(ulong id, params string[] labels)
    {
        var store = new Store
        {
            Id = id,
            Address = $"host:{id}",
            Labels = { labels.Select(l => l.Split('=')).Select(l => new StoreLabel { Key = l[0], Value = l[1] }) },
        };
        _silent.Remove(id);
        _stats[id] = new StoreStats { StoreId = id, FollowsSplitSize = true };
        Assert.Null(Ask<PutStoreResponse>(new PutStoreRequest { Header = Header, Store = store }).Header.Error);
    }

    /// <summary>The store sends nothing any more. Its leaders are elected elsewhere.</summary>
    public void Kill(ulong storeId)
    {
        _silent.Add(storeId);
        foreach (var region in _regions.Values.Where(r => r.Leader == storeId))
        {
            region.Leader = region
                .Config.Peers.OrderBy(p => _silent.Contains(p.StoreId))
                .First(p => p.StoreId != storeId && p.Role != PeerRole.Learner)
                .StoreId;
            region.Term++;
        }
    }

    /// <summary>The store sends nothing any more, and no other peers take over its regions.</summary>
    public void Silence(ulong storeId) => _silent.Add(storeId);

    /// <summary>The store transfers its leaders to others, and tells PD that it is about to stop.</summary>
    public void BeginStop(ulong storeId)
    {
        Kill(storeId);
        Ask<StoreHeartbeatResponse>(
            new StoreHeartbeatRequest
            {
                Header = Header,
                Stats = _stats[storeId],
                IsStopping = true,
            }
        );
        Beat();
    }

    /// <summary>PD moves to another node. It knows only what is durable, until the heartbeats come.</summary>
    public void RestartPd()
    {
        var snapshot = PlacementSnapshot.Parser.ParseFrom(_pd.ToSnapshot().ToByteArray());
        _pd = new PdState(_config, ByteString.CopyFrom(_incarnations++));
        _pd.Restore(snapshot);
        Persist(_pd.Start([]));
        Beat();
    }

    public void SuspendPd(TimeSpan time)
    {
        Now += time;
        // The first region's heartbeat arrives before those of most stores.
        Ask<StoreHeartbeatResponse>(new StoreHeartbeatRequest { Header = Header, Stats = _stats.Values.Last() });
        Report(_regions.Values.First());
    }

    public void Set(ulong storeId, StoreStats stats)
    {
        _stats[storeId] = stats;
        Ask<StoreHeartbeatResponse>(new StoreHeartbeatRequest { Header = Header, Stats = stats });
    }

    public void StartTidb() => _pd.NoteTidb(new TidbGcConstraints(MovesSafePoints: true));

    /// <summary>Lets each store's CPU follow the reads and writes of the regions that it leads.</summary>
    public void UpdateCpu(double percentPerMegabyte)
    {
        foreach (var (id, stats) in _stats)
        {
            var led = _regions.Values.Where(r => r.Leader == id).Select(r => r.Statistics);
            var megabytes = led.Sum(s => (double)(s.ReadBytes + s.WrittenBytes)) / (1 << 20);
            stats.CpuPercent = (uint)Math.Min(100, megabytes * percentPerMegabyte);
        }
    }

    public void SetReads(ulong regionId, ulong bytesPerSecond) =>
        _regions[regionId].Statistics.ReadBytes = bytesPerSecond;

    /// <summary>Gives the region's replica on a store other rows.</summary>
    public void Diverge(ulong regionId, ulong storeId, ulong content) =>
        _regions[regionId].Contents[_regions[regionId].PeerOn(storeId).Id] = content;

    /// <summary>
    /// Makes a replica unreadable. Its store notices damage immediately, or else when the replica is hashed.
    /// </summary>
    /// <param name="error">RocksDB's message. It is about damage if it begins with Corruption.</param>
    public void Break(ulong regionId, ulong storeId, bool isNoticed, string error = "Corruption: in 000012.sst")
    {
        var peer = _regions[regionId].PeerOn(storeId);
        _unreadable[peer.Id] = error;
        if (isNoticed)
            NoticeDamage(regionId, peer);
    }

    public void MendDisks() => _unreadable.Clear();

    private void NoticeDamage(ulong regionId, Peer peer)
    {
        var stats = _stats[peer.StoreId];
        if (
            !_unreadable[peer.Id].StartsWith("Corruption", StringComparison.Ordinal)
            || stats.DamagedPeersId.Contains(peer.Id)
        )
            return;
        stats.Damage = _unreadable[peer.Id];
        stats.DamagedRegionsId.Add(regionId);
        stats.DamagedPeersId.Add(peer.Id);
        Set(peer.StoreId, stats);
    }

    /// <summary>Splits a region as its leader would.</summary>
    public void Split(ulong regionId, string key) => Split(_regions[regionId], [ByteString.CopyFromUtf8(key)]);

    /// <returns>Why PD refuses; empty if it doesn't.</returns>
    public string ChangeRules(IEnumerable<PlacementRule> rules, bool remove = false) =>
        Ask<ChangePlacementRuleResponse>(
            new ChangePlacementRuleRequest
            {
                Header = Header,
                Changes = { rules.Select(rule => new PlacementRuleChanged { Rule = rule, Removed = remove }) },
            }
        ).Header.Error?.Message
        ?? "";

    public T Ask<T>(object request)
        where T : IPdResponse
    {
        var decision = _pd.Process(request, Now, wall: (long)Now.TotalMilliseconds)!.Value;
        for (Interruptions = 0; decision.Continuation is { } rest; Interruptions++)
            decision = rest(Now);
        Persist(decision.Events);
        _pd.ApplyPendingHeartbeats();
        var response = Assert.IsType<T>(decision.Response);
        CarryOut(_pd.TakePushes());
        return response;
    }

    /// <summary>Lets time pass. PD's timer runs every second, and heartbeats come every ten.</summary>
    public SimulatedCluster Run(TimeSpan time)
    {
        for (var end = Now + time; Now < end; )
        {
            Now += TimeSpan.FromSeconds(1);
            if ((int)Now.TotalSeconds % 10 == 0)
                Beat();
            CarryOutSomeWaitingSteps();
            Persist(_pd.Schedule(Now, (long)Now.TotalMilliseconds, _random));
            CarryOut(_pd.TakePushes());
        }

        return this;
    }

    // ---- State

    /// <summary>Returns the number of leaders on each store, for example <c>1:4 2:3 3:3</c>.</summary>
    public string Leaders => Count(_regions.Values.Select(r => r.Leader));

    public string Peers => Count(_regions.Values.SelectMany(r => r.Config.Peers).Select(p => p.StoreId));

    /// <summary>Returns the stores of each region, the leader's first.</summary>
    public string Regions =>
        string.Join(
            ", ",
            _regions.Values.Select(r =>
                string.Join(' ', r.Config.Peers.Select(p => p.StoreId).Order().OrderBy(id => id != r.Leader))
            )
        );

    /// <summary>Returns what the replicas of a region hold, for example <c>1:0 2:7 3:unreadable</c>.</summary>
    public string ContentsOf(ulong regionId) =>
        string.Join(
            ' ',
            _regions[regionId]
                .Config.Peers.OrderBy(p => p.StoreId)
                .Select(p =>
                    $"{p.StoreId}:{(_unreadable.ContainsKey(p.Id) ? "unreadable" : _regions[regionId].Contents.GetValueOrDefault(p.Id))}"
                )
        );

    /// <summary>The size of each region in MiB.</summary>
    public ulong[] Sizes => [.. _regions.Values.Select(r => r.Statistics.ApproximateSize >> 20)];

    public ulong[] RegionIds => [.. _regions.Keys];

    public IReadOnlyList<Operator> Operators =>
        Ask<ListOperatorsResponse>(new ListOperatorsRequest { Header = Header, WithEnded = true }).Operators;

    private static string Count(IEnumerable<ulong> stores) =>
        string.Join(' ', stores.CountBy(id => id).OrderBy(c => c.Key).Select(c => $"{c.Key}:{c.Value}"));

    // ---- Regions

    private void AddRegions(string[] words)
    {
        var stores = words.TakeWhile(w => ulong.TryParse(w, out _)).Select(ulong.Parse).ToList();
        var options = words
            .Skip(stores.Count)
            .Select(w => w.Split('='))
            .ToDictionary(w => w[0], w => ulong.Parse(w[1]));
        for (var i = options.GetValueOrDefault("times", 1ul); i > 0; i--)
        {
            // The first region gets the id of the one that PD has created.
            var id =
                _regions.Count == 0
                    ? Ask<IsBootstrappedResponse>(new IsBootstrappedRequest { Header = Header }).FirstRegion.Id
                    : 10_000 + 10 * (ulong)_regions.Count;
            var region = new Region
            {
                Id = id,
                RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 2 },
            };
            region.Peers.AddRange(stores.Select((store, n) => new Peer { Id = id + 1 + (ulong)n, StoreId = store }));
            _regions.Add(
                id,
                new SimulatedRegion(region, stores[0])
                {
                    Statistics = new RegionStatistics
                    {
                        ApproximateSize = options.GetValueOrDefault("size") << 20,
                        ReadBytes = options.GetValueOrDefault("reads") << 20,
                        WrittenBytes = options.GetValueOrDefault("writes") << 20,
                        Millis = 1000,
                    },
                }
            );
        }
    }

    private void Beat()
    {
        foreach (var (id, stats) in _stats.Where(s => !_silent.Contains(s.Key)))
            Ask<StoreHeartbeatResponse>(new StoreHeartbeatRequest { Header = Header, Stats = stats });
        var asked = _stats.Keys.Except(_silent).SelectMany(Poll).ToHashSet();
        foreach (var region in _regions.Values.Where(r => !_silent.Contains(r.Leader)).ToList())
        {
            if (asked.Contains(region.Config.Id) || !HeartbeatOf(region).Equals(region.Reported))
                Report(region);
        }
    }

    /// <summary>Returns the regions that a store has to report even if they have not changed.</summary>
    private IEnumerable<ulong> Poll(ulong storeId)
    {
        var header = new RequestHeader(Header) { SenderId = storeId };
        var response = Ask<RegionHeartbeatsResponse>(new RegionHeartbeatsRequest { Header = header });
        if (response.Incarnation == _knownIncarnations.GetValueOrDefault(storeId))
            return response.Unsettled;
        _knownIncarnations[storeId] = response.Incarnation;
        return _regions.Values.Where(r => r.Leader == storeId).Select(r => r.Config.Id);
    }

    private IEnumerable<Peer> PendingOf(SimulatedRegion region) =>
        region.Config.Peers.Where(p => Lagging.Contains(p.StoreId));

    private RegionHeartbeat HeartbeatOf(SimulatedRegion region) =>
        new()
        {
            RegionId = region.Config.Id,
            Epoch = region.Config.RegionEpoch,
            LeaderId = region.PeerOn(region.Leader).Id,
            Term = region.Term,
            Statistics = region.Statistics.Clone(),
            PendingPeerIds = { PendingOf(region).Select(p => p.Id) },
        };

    private void Report(SimulatedRegion region)
    {
        Heartbeats++;
        var heartbeat = HeartbeatOf(region);
        var response = Ask<RegionHeartbeatsResponse>(
            new RegionHeartbeatsRequest { Header = Header, Heartbeats = { heartbeat } }
        );
        region.Reported = response.Wanted.Count == 0 ? heartbeat : null;
        foreach (var step in response.Steps)
            CarryOut(region, step);
        if (response.Wanted.Count == 0)
            return;
        CarryOut(
            region,
            Ask<RegionHeartbeatResponse>(
                new RegionHeartbeatRequest
                {
                    Header = Header,
                    Region = region.Config,
                    Leader = region.Config.Peers.Single(p => p.StoreId == region.Leader),
                    Term = region.Term,
                    PendingPeers = { PendingOf(region) },
                    ApproximateSize = region.Statistics.ApproximateSize,
                    BytesRead = region.Statistics.ReadBytes,
                    BytesWritten = region.Statistics.WrittenBytes,
                    Interval = new TimeInterval { StartTimestamp = 1, EndTimestamp = 2 },
                }
            )
        );
    }

    private void CarryOut(IReadOnlyList<OperatorStepBatch> pushes)
    {
        var arrived = pushes.Where(p => !_silent.Contains(ulong.Parse(p.Address.Split(':')[1]))).ToList();
        foreach (var step in arrived.SelectMany(p => p.Steps.Steps))
            CarryOut(_regions[step.RegionId], step);
        foreach (
            var wanted in arrived
                .SelectMany(p => p.Steps.Verifications)
                .Where(v => !LosesSteps && _regions.ContainsKey(v.RegionId))
        )
            Hash(_regions[wanted.RegionId], wanted.VerificationId);
    }

    private void Hash(SimulatedRegion region, ulong id)
    {
        Verified.Add(region.Config.Id);
        var config = region.Config;
        var index = (ulong)Verified.Count;
        foreach (var peer in config.Peers.Where(p => !_silent.Contains(p.StoreId)))
        {
            var replica = new ReplicaHash { Peer = peer, Hash = region.Contents.GetValueOrDefault(peer.Id) };
            if (_unreadable.TryGetValue(peer.Id, out var error))
            {
                replica.Problem = error;
                replica.IsUnreadable = true;
                NoticeDamage(config.Id, peer);
            }

            Ask<ReportHashResponse>(
                new ReportHashRequest
                {
                    Header = Header,
                    VerificationId = id,
                    Index = index,
                    Region = config,
                    Replica = replica,
                }
            );
        }
    }

    private void CarryOut(SimulatedRegion region, RegionHeartbeatResponse step)
    {
        if (StepsTakeTime)
            _waitingSteps.Enqueue((region, step));
        else
            CarryOutNow(region, step);
    }

    private void CarryOutSomeWaitingSteps()
    {
        for (var left = _waitingSteps.Count; left > 0; left--)
        {
            var waiting = _waitingSteps.Dequeue();
            if (_random.Next(3) == 0)
                CarryOutNow(waiting.Region, waiting.Step);
            else
                _waitingSteps.Enqueue(waiting);
        }
    }

    private void CarryOutNow(SimulatedRegion region, RegionHeartbeatResponse step)
    {
        if (
            LosesSteps
            || !_regions.ContainsKey(region.Config.Id)
            || step.TargetPeer?.StoreId != region.Leader
            || !step.RegionEpoch.Equals(region.Config.RegionEpoch)
        )
            return;
        if (step.TransferLeader is { } transfer)
        {
            if (_silent.Contains(transfer.Peer.StoreId))
                return;
            region.Leader = transfer.Peer.StoreId;
            region.Term++;
        }
        else if (step.ChangePeerV2 is { } changes)
        {
            foreach (var added in changes.Changes.Where(c => region.Config.Peers.All(p => p.Id != c.Peer.Id)))
                region.Contents[added.Peer.Id] = region.Contents.GetValueOrDefault(region.PeerOn(region.Leader).Id);
            Change(
                region,
                new ChangePeerV2Request
                {
                    Changes =
                    {
                        changes.Changes.Select(c => new ChangePeerRequest { ChangeType = c.ChangeType, Peer = c.Peer }),
                    },
                }
            );
            if (changes.Changes.Count > 1)
                Change(region, new ChangePeerV2Request());
            FewestVoters = Math.Min(FewestVoters, RegionTable.VotersOf(region.Config));
        }
        else if (step.Merge is { } merge)
        {
            Merge(region, _regions[merge.Target.Id]);
            return;
        }
        else if (step.SplitRegion is { } split)
        {
            Split(region, split.Keys);
            return;
        }
        else if (step.EarlySplit is { } early)
        {
            Halve(region, early.IsHot);
            return;
        }
        else
        {
            return;
        }

        Steps++;
        _depth++;
        Assert.True(_depth < 50, $"region {region.Config} never comes to rest: {step}");
        Report(region);
        _depth--;
    }

    private void Merge(SimulatedRegion source, SimulatedRegion target)
    {
        if (RollsBackMerges)
        {
            Steps++;
            source.Config = RegionTransitions.WithNextVersion(source.Config);
            Report(source);
            source.Config = RegionTransitions.WithNextVersion(source.Config);
            Report(source);
            return;
        }

        Assert.Null(RegionTransitions.CheckMerge(source.Config, target.Config));
        target.Config = RegionTransitions.Merge(source.Config, target.Config, index: 9);
        // All replicas store the merge immediately.
        target.Config.MergeIsUnsettled = false;
        target.Statistics.ApproximateSize += source.Statistics.ApproximateSize;
        _regions.Remove(source.Config.Id);
        Report(target);
    }

    /// <summary>Splits size and load in the middle. A leader needs some time for that, and longer for load.</summary>
    private void Halve(SimulatedRegion region, bool isHot)
    {
        if (Now - region.SplitAt < TimeSpan.FromSeconds(isHot ? 55 : 5))
            return;
        const int keyBytes = 16;
        var end = region.Config.EndKey.IsEmpty ? ByteString.CopyFromUtf8("a") : region.Config.EndKey;
        var middle = new byte[keyBytes];
        BinaryPrimitives.WriteUInt128BigEndian(middle, (NumberOf(region.Config.StartKey) + NumberOf(end)) / 2);
        region.SplitAt = Now;
        region.Statistics.ReadBytes /= 2;
        region.Statistics.WrittenBytes /= 2;
        Split(region, [ByteString.CopyFrom(middle)]);

        static UInt128 NumberOf(ByteString key) =>
            BinaryPrimitives.ReadUInt128BigEndian([.. key.Span, .. new byte[keyBytes]]);
    }

    private void Split(SimulatedRegion region, IReadOnlyCollection<ByteString> keys)
    {
        var ids = Ask<AskBatchSplitResponse>(
            new AskBatchSplitRequest
            {
                Header = Header,
                Region = region.Config,
                SplitCount = (uint)keys.Count,
            }
        ).Ids;
        var request = new BatchSplitRequest { Requests = { keys.Zip(ids, (key, id) => new SplitRequest
                    {
                        SplitKey = key,
                        NewRegionId = id.NewRegionId,
                        NewPeerIds = { id.NewPeerIds },
                    }) } };
        var (error, parts, _) = RegionTransitions.Split(region.Config, request);
        Assert.Null(error);
        region.Statistics.ApproximateSize /= (ulong)parts.Count;
        foreach (var part in parts)
        {
            if (part.Id == region.Config.Id)
                region.Config = part;
            else
                _regions.Add(
                    part.Id,
                    new SimulatedRegion(part, region.Leader)
                    {
                        SplitAt = Now,
                        Statistics = region.Statistics.Clone(),
                        Contents = part.Peers.ToDictionary(
                            p => p.Id,
                            p => region.Contents.GetValueOrDefault(region.PeerOn(p.StoreId).Id)
                        ),
                    }
                );
        }

        Ask<ReportBatchSplitResponse>(new ReportBatchSplitRequest { Header = Header, Regions = { parts } });
        foreach (var part in parts)
            Report(_regions[part.Id]);
    }

    private static void Change(SimulatedRegion region, ChangePeerV2Request request)
    {
        var (error, next) = RegionTransitions.ChangePeers(region.Config, request);
        Assert.Null(error);
        region.Config = next;
        if (next.Peers.All(p => p.StoreId != region.Leader || p.Role is PeerRole.Learner or PeerRole.DemotingVoter))
        {
            region.Leader = next.Peers.First(p => p.Role is PeerRole.Voter or PeerRole.IncomingVoter).StoreId;
            region.Term++;
        }
    }

    private void Persist(IEnumerable<IMessage> events)
    {
        foreach (var e in events)
            _pd.Apply(e);
    }
}
