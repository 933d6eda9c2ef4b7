using Google.Protobuf;
using Google.Protobuf.Reflection;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Transactions;
using TiKvActors.Storage;

namespace TiKvActors.Regions.Tests.Costs;

/// <summary>
/// Tests what every type of request costs a region, from its checks to its response: the peer, its scheduler, the
/// reads from RocksDB, the log entry and the applier. All of them run on the test's thread.
/// </summary>
public sealed class RequestCostTests : IDisposable
{
    private const int Small = 32;
    private const int Large = 8192;

    private static readonly Dictionary<string, MessageDescriptor> _types = RequestFactory
        .Served.Select(type => ((IMessage)Activator.CreateInstance(type)!).Descriptor)
        .ToDictionary(type => type.FullName);

    private readonly TestStore _store = new();
    private readonly VirtualTime _time = new();
    private readonly MonotonicClock _clock;
    private int _regions;

    public RequestCostTests() => _clock = new MonotonicClock(_time);

    /// <summary>What the region has on as many keys as the request has.</summary>
    private enum State
    {
        Values,
        ForeignLocks,
        OwnPessimisticLocks,
        OwnPrewrittenLocks,

        /// <summary>A one-phase commit of other keys waits for the journal.</summary>
        CommitInProgress,
    }

    public static TheoryData<string> Types => [.. _types.Keys.Order()];

    public void Dispose() => _store.Dispose();

    [Theory, MemberData(nameof(Types))]
    [Trait("Tier", "Full")]
    public void Request_costs_linear_time_and_memory_in_each_dimension(string type)
    {
        var problems =
            from dimension in RequestGenerator.DimensionsOf(_types[type])
            from style in Enum.GetValues<ListStyle>()
            from state in IsRaw(type) ? [State.Values] : Enum.GetValues<State>()
            where dimension == RequestGenerator.AllLists || style == ListStyle.Colliding
            select Check(type, dimension, style, state);
        Assert.Equal("", string.Join('\n', problems.OfType<string>()));
    }

    [Fact]
    public void Requests_that_were_quadratic_are_linear()
    {
        const string Lists = RequestGenerator.AllLists;
        Assert.Null(Check("kvrpcpb.BatchGetRequest", Lists, ListStyle.Ascending, State.CommitInProgress));
        Assert.Null(Check("kvrpcpb.PrewriteRequest", Lists, ListStyle.Colliding, State.OwnPessimisticLocks));
        Assert.Null(Check("kvrpcpb.GetRequest", Lists, ListStyle.Colliding, State.Values));
    }

    [Fact]
    public void Generator_makes_a_request_of_each_type_that_regions_execute() => Assert.All(_types.Keys, type =>
        {
            var region = NewRegion(type, ListStyle.Ascending, State.Values, Small);
            region.Submit(region.Generator.Create(_types[type], RequestGenerator.AllLists, Small));
            Assert.Null(region.Refusal);
            Assert.Null(region.Response!.RegionError);
        });

    [Fact]
    public void Reads_and_decisions_end_at_their_deadline()
    {
        const int Size = 1000;
        var ended = new List<string>();
        foreach (var type in _types.Keys)
        {
            var region = NewRegion(type, ListStyle.Ascending, State.ForeignLocks, Size);
            var message = region.Generator.Create(_types[type], RequestGenerator.AllLists, Size);
            if (EndsAtDeadline(region, message))
                ended.Add(_types[type].Name);
        }

        string[] expected =
        [
            "BatchGet",
            "Scan",
            "ScanLock",
            "Prewrite",
            "BatchRollback",
            "RawBatchGet",
            "RawBatchScan",
            "RawChecksum",
        ];
        Assert.All(expected, name => Assert.Contains($"{name}Request", ended));
    }

    [Fact]
    public void Get_of_a_key_with_many_rollback_records_is_left_to_a_reader()
    {
        var region = NewRegion("kvrpcpb.GetRequest", ListStyle.Ascending, State.Values, Small);
        var key = region.Generator.Key(0);
        var inline = new InlineReads(() => _store.Engines.Data.NewSnapshot(), _clock);
        Assert.Empty(Get());

        for (var startTs = 100ul; startTs < 300; startTs++)
            region.Submit(new CleanupRequest { Key = key, StartVersion = startTs });
        Assert.Single(Get());

        IReadOnlyList<ReadTask> Get()
        {
            var get = region.Create(new GetRequest { Key = key, Version = 1000 }, TimeSpan.MaxValue);
            return inline.Respond([new ReadTask((ReadRequest)get!, region.Leader.Peer.Region)]);
        }
    }

    [Theory]
    [InlineData(300, 1)]
    [InlineData(30, 8000)]
    public async Task Range_deletions_are_flushed_before_they_make_all_reads_slow(int count, int boundBytes)
    {
        var engine = _store.Engines.Data;
        var before = engine.Files.TableBytes;
        for (var i = 0; i < count; i++)
        {
            using var batch = engine.NewBatch();
            batch.DeleteRange(
                ColumnFamily.Default,
                TestStore.Bytes($"a{i:D3}".PadRight(boundBytes)),
                TestStore.Bytes($"b{i:D3}".PadRight(boundBytes))
            );
            engine.Write(batch);
        }

        await Eventually.TrueAsync(() => engine.Files.TableBytes > before, "the write buffer is flushed");
    }

    private static bool IsRaw(string type) => type.StartsWith("kvrpcpb.Raw", StringComparison.Ordinal);

    /// <summary>Executes a request whose deadline passes right after it has begun.</summary>
    private bool EndsAtDeadline(OneRegion region, IRegionRequest message)
    {
        var request = region.Create(message, _clock.Now + TimeSpan.FromSeconds(1.5));
        using var snapshot = _store.Engines.Data.NewSnapshot();
        _time.OnUse = () => _time.Pass(TimeSpan.FromSeconds(1));
        var range = region.Leader.Peer.Region;
        if (request is LatchedRequest latched)
        {
            var decided = ReadExecutor.Execute([new(latched, range)], snapshot, _clock, IRegionEventListener.None);
            return decided is { Requests: [(_, ReadDeadlineException)] };
        }

        if (request is ReadRequest read)
        {
            do ReadExecutor.Execute(new ReadTask(read, range), snapshot, _clock, IRegionEventListener.None);
            while (read.HasNextSlice);
        }

        return RegionErrors.DeadlineExceeded().Equals(region.Response?.RegionError);
    }

    private string? Check(string type, string dimension, ListStyle style, State state)
    {
        var problem = Cost.CheckLinear(Prepare, Small, Large);
        return problem is null ? null : $"{dimension}, {style}, {state}: {problem}";

        System.Action Prepare(int size)
        {
            var region = NewRegion(type, style, state, size);
            var request = region.Generator.Create(_types[type], dimension, size);
            return () => region.Submit(request);
        }
    }

    private OneRegion NewRegion(string type, ListStyle style, State state, int size)
    {
        _regions++;
        var generator = new RequestGenerator($"{_regions:D8}", style);
        var region = new OneRegion(generator, _store, _clock);
        var first = state == State.CommitInProgress ? size : 0;
        var keys = Enumerable.Range(first, size).Select(generator.Key).ToList();
        if (state == State.CommitInProgress)
            region.Cluster.HoldJournal(region.Leader.StoreId);
        region.Submit(
            IsRaw(type)
                ? new RawBatchPutRequest { Pairs = { keys.Select(key => new KvPair { Key = key, Value = key }) } }
                : RequestFor(state, keys)
        );
        Assert.Null(region.Refusal ?? region.Response?.RegionError?.Message);

        if (type == ImportRowsRequest.Descriptor.FullName)
            region.Submit(generator.Create(FenceRegionRequest.Descriptor, "", size: 1));
        if (type == FlashbackToVersionRequest.Descriptor.FullName)
            region.Submit(generator.Create(PrepareFlashbackToVersionRequest.Descriptor, "", size: 1));
        return region;
    }

    private static IRegionRequest RequestFor(State state, List<ByteString> keys) =>
        state == State.OwnPessimisticLocks
            ? new PessimisticLockRequest
            {
                Mutations = { keys.Select(key => new Mutation { Op = Op.PessimisticLock, Key = key }) },
                PrimaryLock = keys[0],
                StartVersion = RequestGenerator.StartTs,
                ForUpdateTs = RequestGenerator.StartTs,
            }
            : new PrewriteRequest
            {
                Mutations = { keys.Select(key => new Mutation { Key = key }) },
                PrimaryLock = keys[0],
                StartVersion = state == State.OwnPrewrittenLocks ? RequestGenerator.StartTs : OneRegion.IssuedTs,
                TryOnePc = state is State.Values or State.CommitInProgress,
            };
}
