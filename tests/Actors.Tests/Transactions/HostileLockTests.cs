using Google.Protobuf;
using TiKvActors.Actors.Routing;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Transactions.Commands;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Tests.Transactions;

/// <summary>
/// Tests that GC resolves every lock that a region accepts, even from a client that ignores the protocol.
/// </summary>
public sealed class HostileLockTests : IRegionCaller
{
    private static readonly ulong[] _starts = [10, 11, 12];
    private static readonly ulong[] _timestamps = [0, 0, 9, 10, 11, 12, 13, ulong.MaxValue - 1, ulong.MaxValue];
    private static readonly ByteString[] _keys = [.. "abc".Select(key => ByteString.CopyFromUtf8($"{key}"))];

    private TestRegion _region = new();
    private int _requests;

    [Fact]
    public async Task Locks_of_random_requests_are_resolved()
    {
        for (var seed = 0; seed < Tier.Count(1_000, 100_000); seed++)
        {
            var random = new Random(seed);
            _region = new TestRegion();
            var requests = Enumerable.Range(0, random.Next(1, 30)).Select(_ => RandomRequest(random)).ToList();
            foreach (var request in requests)
            {
                if (random.Next(10) == 0)
                    _region.ChangeLeader(issuedTs: 5);
                _region.Execute(request);
            }

            var history = requests.Select(request => $"{request.Descriptor.Name} {request}");
            if (await Record.ExceptionAsync(CollectAsync) is { } failure)
                Assert.Fail($"seed {seed}: {failure.Message}\n{string.Join('\n', history)}");
        }
    }

    [Fact]
    public async Task Async_commit_at_the_end_of_time_from_an_older_release_is_rolled_back()
    {
        var held = new LockRecord
        {
            Kind = LockKind.Delete,
            Primary = _keys[0],
            StartTs = 10,
            UseAsyncCommit = true,
            MinCommitTs = ulong.MaxValue,
        };
        var rows = _region.State;
        _region.State = rows.With(ColumnFamily.Lock, rows.Lock.With(RegionKeys.FromTxnKey(_keys[0]), held.Encode()));

        await CollectAsync();

        Assert.Equal(WriteKind.Rollback, WriteRecord.Decode([], _region.State.Write.All.ToArray().Single().Value).Kind);
    }

    [Fact]
    public async Task Rollback_of_a_page_of_the_longest_keys_fits_into_the_log()
    {
        var keys = Enumerable.Range(0, 256).Select(i => ByteString.CopyFromUtf8($"{i:D8192}")).ToList();
        var mutations = keys.Select(key => new Mutation { Key = key, Value = key });
        _region.Execute(new BatchRollbackRequest { StartVersion = 10, Keys = { keys } });
        _region.Execute(
            new PrewriteRequest
            {
                StartVersion = 11,
                PrimaryLock = _keys[0],
                Mutations = { mutations },
            }
        );
        Assert.Equal(256, _region.State.Lock.All.Length);

        await CollectAsync();
    }

    Task<T> IRegionCaller.AskAsync<T>(ByteString key, Context context, Func<Region, IRegionRequest> build)
    {
        _requests++;
        Assert.InRange(_requests, 1, 100);
        return Task.FromResult((T)Respond(build(new Region())));
    }

    private IMessage Respond(IRegionRequest request)
    {
        if (request is ScanLockRequest)
        {
            using var reader = _region.Read();
            var locks = reader.ReadLocks(ByteString.Empty, ByteString.Empty);
            return new ScanLockResponse { Locks = { locks.Select(l => l.Lock.ToLockInfo(l.Key.Span)) } };
        }

        var (decision, _, refusal) = _region.Execute(request);
        return refusal is null
            ? ((TxnDecision.Respond)decision!).Response
            : ResponseTypeLookup.ResponseTo(request).WithError(refusal);
    }

    private async Task CollectAsync()
    {
        _requests = 0;
        await new StaleLockResolver(this, APIVersion.V1).ResolveAllAsync(
            safePoint: 20,
            new Dictionary<ByteString, ByteString>()
        );
        Assert.Empty(_region.State.Lock.All.ToArray());
    }

    private static IRegionRequest RandomRequest(Random random)
    {
        var startTs = Any(_starts);
        var keys = random.GetItems(_keys, random.Next(1, 3));
        return random.Next(9) switch
        {
            0 or 1 or 2 => new PrewriteRequest
            {
                Mutations = { keys.Select(key => new Mutation { Op = Any(Op.Put, Op.Del, Op.Lock), Key = key }) },
                PrimaryLock = Any(_keys),
                Secondaries = { random.GetItems(_keys, random.Next(3)) },
                StartVersion = startTs,
                ForUpdateTs = Any(_timestamps),
                MinCommitTs = Any(_timestamps),
                UseAsyncCommit = Any(true, false),
                TryOnePc = Any(true, false, false),
                SkipConstraintCheck = Any(true, false),
                TxnSize = Any(1ul, 1000ul),
            },
            3 or 4 => new PessimisticLockRequest
            {
                Mutations = { keys.Select(key => new Mutation { Op = Op.PessimisticLock, Key = key }) },
                PrimaryLock = Any(_keys),
                StartVersion = startTs,
                ForUpdateTs = Any(_timestamps),
                MinCommitTs = Any(_timestamps),
                WakeUpMode = Any(Enum.GetValues<PessimisticLockWakeUpMode>()),
            },
            5 => new CommitRequest
            {
                Keys = { keys },
                StartVersion = startTs,
                CommitVersion = Any(_timestamps),
            },
            6 => new ResolveLockRequest
            {
                Keys = { keys },
                StartVersion = startTs,
                CommitVersion = Any(_timestamps),
            },
            7 => new CheckSecondaryLocksRequest { Keys = { keys }, StartVersion = startTs },
            _ => new CheckTxnStatusRequest
            {
                PrimaryKey = keys[0],
                LockTs = startTs,
                CallerStartTs = Any(_timestamps),
                ForceSyncCommit = Any(true, false),
                RollbackIfNotExist = Any(true, false),
            },
        };

        T Any<T>(params T[] values) => values[random.Next(values.Length)];
    }
}
