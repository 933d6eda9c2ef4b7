using System.Diagnostics;
using Google.Protobuf;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Schedulers;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement.Tests;

/// <summary>
/// Sends PD random requests, many of them malformed. An exception would restart PD, and one on replay would stop the
/// cluster permanently. TKV_SEED and TKV_FUZZ_SECONDS work as for <see cref="Fuzz"/>.
/// </summary>
public sealed class PdFuzzTests
{
    private const int FewestSeeds = 30;

    [Fact]
    public void No_request_makes_PD_throw_now_or_on_replay()
    {
        var persisted = new HashSet<Type>();
        var watch = Stopwatch.StartNew();
        var seed = Fuzz.Seed;
        for (; seed < Fuzz.Seed + FewestSeeds || watch.Elapsed < Fuzz.Time; seed++)
        {
            var run = new FuzzedPd(new Random(seed));
            try
            {
                run.Run();
            }
            catch (Exception e)
            {
                throw new InvalidOperationException($"seed {seed}, after {run.Last?.Descriptor.Name} {run.Last}", e);
            }

            persisted.UnionWith(run.Journal.Select(e => e.GetType()));
        }

        // The requests get past PD's checks.
        Assert.Superset(
            new HashSet<Type>
            {
                typeof(RegionTableChanged),
                typeof(SettingChanged),
                typeof(SchedulerChanged),
                typeof(PlacementRuleChanged),
                typeof(SafePointsChanged),
                typeof(KeyspaceChanged),
                typeof(KeyKindChosen),
                typeof(ReplicasChanged),
            },
            persisted
        );
        Console.WriteLine($"{seed - Fuzz.Seed} seeds from {Fuzz.Seed}");
    }

    private sealed class FuzzedPd
    {
        private const ulong Cluster = 42;
        private const int Requests = 600;

        private readonly Random _random;
        private readonly PdConfig _config;
        private readonly List<ulong> _alive = [.. Enumerable.Range(1, RandomRequests.Stores).Select(id => (ulong)id)];
        private PdState _pd;
        private byte _incarnations;
        private TimeSpan _now = TimeSpan.FromHours(1);

        public FuzzedPd(Random random)
        {
            _random = random;
            _config = new PdConfig(random.Next(1, 4), random.Next(2) == 0 ? APIVersion.V1 : APIVersion.V2, IdWindow: 10)
            {
                Scheduling = new SchedulingConfig
                {
                    SplitMergeInterval = TimeSpan.Zero,
                    MaxStoreDownTime = TimeSpan.FromMinutes(1),
                },
                Schedulers = [.. SchedulerTable.Initial.Where(_ => random.Next(2) == 0)],
                SplitsKeyspaces = random.Next(2) == 0,
            };
            _pd = NewPd();
        }

        public List<IMessage> Journal { get; } = [];

        /// <summary>The last request that PD got.</summary>
        public IMessage? Last { get; private set; }

        public void Run()
        {
            Persist(_pd.Start(ClusterInitialization.New(_config, Cluster)));
            SendRandomRequests(10);
            foreach (var id in _alive)
                Send(
                    new PutStoreRequest
                    {
                        Store = new Store { Id = id, Address = $"host:{id}" },
                    }
                );
            for (var sent = 0; sent < Requests; sent += 10)
            {
                SendRandomRequests(10);
                PassTime();
                if (_random.Next(20) == 0)
                    Restart();
            }

            Restart();
        }

        private void SendRandomRequests(int count)
        {
            var requests = new RandomRequests(_random, _pd.Regions);
            for (var i = 0; i < count; i++)
                Send(requests.Next(), keepsHeader: _random.Next(30) == 0);
        }

        private void PassTime()
        {
            _now += TimeSpan.FromSeconds(_random.Next(1, 5));
            if (_random.Next(30) == 0 && _alive.Count > 1)
                _alive.RemoveAt(_random.Next(_alive.Count));
            foreach (var id in _alive)
                Send(new StoreHeartbeatRequest { Stats = new StoreStats { StoreId = id } });
            Persist(_pd.Schedule(_now, Wall, _random));
            _pd.TakePushes();
            _pd.ReplicationAt(_now);
            var silent = _pd.Stores.Select(s => s.Id).Except(_alive);
            if (_random.Next(3) == 0)
                Send(
                    new RecoverRegionsRequest
                    {
                        StoreIds = { silent },
                        Confirmed = _random.Next(2) == 0,
                        FillsLostRanges = true,
                    }
                );
        }

        private long Wall => (long)_now.TotalMilliseconds;

        private void Send(IPdRequest request, ulong senderId = 1, bool keepsHeader = false)
        {
            if (!keepsHeader)
                request.Header = new RequestHeader { ClusterId = Cluster, SenderId = senderId };
            Last = request;
            if (request is TsoRequest timestamps)
                _pd.CheckTimestampRequest(timestamps);
            if (_pd.Process(request, _now, Wall) is not { } decision)
                return;
            while (decision.Continuation is { } rest)
                decision = rest(_now);
            Persist(decision.Events);
            _pd.ApplyPendingHeartbeats();
            _pd.TakePushes();
            Assert.InRange(decision.Response.CalculateSize(), 0, 4 << 20);
            if (decision.Events.Count > 0)
                AssertRegionsAreInOrder();
            foreach (var call in decision.Calls)
                Respond(call);
        }

        /// <summary>Answers PD's request for a store's peers with random regions.</summary>
        private void Respond(MessageToStore call)
        {
            var requests = new RandomRequests(_random, _pd.Regions);
            var regions = Enumerable
                .Range(0, _random.Next(3))
                .Select(_ => (Region)requests.Message(Region.Descriptor, 0))
                .ToList();
            var number = ((StorePeersResponse)call.Message).Number;
            Send(
                new StorePeersRequest
                {
                    Number = number,
                    Regions = { regions },
                    Total = (uint)regions.Count,
                },
                _pd.Stores.First(s => s.Address == call.Address).Id
            );
        }

        private void AssertRegionsAreInOrder()
        {
            var all = _pd.Regions.All.Select(r => r.Region).ToList();
            Assert.All(all, r =>
                Assert.True(r.EndKey.IsEmpty || KeyRanges.Compare(r.StartKey, r.EndKey) < 0, $"{r} has no keys")
            );
            foreach (var (left, right) in all.Zip(all.Skip(1)))
                Assert.True(
                    !left.EndKey.IsEmpty && KeyRanges.Compare(left.EndKey, right.StartKey) <= 0,
                    $"{left} overlaps {right}"
                );
        }

        /// <summary>
        /// Checks that both the journal and a snapshot lead to PD's state, and continues with one of them.
        /// </summary>
        private void Restart()
        {
            var snapshot = _pd.ToSnapshot();
            var replayed = NewPd();
            var restored = NewPd();
            Journal.ForEach(e => replayed.Apply(Copy(e)));
            restored.Restore((PlacementSnapshot)Copy(snapshot));
            Assert.Equal(Sorted(snapshot), Sorted(replayed.ToSnapshot()));
            Assert.Equal(Sorted(snapshot), Sorted(restored.ToSnapshot()));
            _pd = _random.Next(2) == 0 ? replayed : restored;
            Persist(_pd.Start([]));
        }

        /// <summary>Returns a snapshot whose lists without their own order are sorted.</summary>
        private static PlacementSnapshot Sorted(PlacementSnapshot snapshot)
        {
            var sorted = snapshot.Clone();
            Sort(sorted.Settings);
            Sort(sorted.Schedulers);
            Sort(sorted.PlacementRules);
            return sorted;

            static void Sort<T>(IList<T> items)
                where T : IMessage
            {
                foreach (
                    var (index, item) in items
                        .OrderBy(i => i.ToByteString().ToBase64(), StringComparer.Ordinal)
                        .ToList()
                        .Index()
                )
                    items[index] = item;
            }
        }

        private PdState NewPd() => new(_config, ByteString.CopyFrom(_incarnations++));

        private static IMessage Copy(IMessage message) => message.Descriptor.Parser.ParseFrom(message.ToByteArray());

        private void Persist(IEnumerable<IMessage> events)
        {
            foreach (var e in events)
            {
                Journal.Add(Copy(e));
                _pd.Apply(e);
            }
        }
    }
}
