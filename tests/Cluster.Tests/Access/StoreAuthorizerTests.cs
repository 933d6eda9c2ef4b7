using Google.Protobuf;
using TiKvActors.Cluster.Access;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using Privilege = TiKvActors.Protocol.Grant.Types.Privilege;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Cluster.Tests.Access;

public sealed class StoreAuthorizerTests : IStoreAuthorizerHost
{
    private static readonly ByteString _key = Key('x', 1, "k");

    private readonly List<ulong> _resolved = [];
    private readonly StoreAuthorizer _guard;
    private readonly AccessPolicy _policy = new()
    {
        IsEnabled = true,
        ApiVersion = APIVersion.V2,
        Grants =
        {
            new Grant
            {
                User = "writer",
                Privilege = Privilege.Write,
                KeyspaceId = 1,
            },
            new Grant
            {
                User = "reader",
                Privilege = Privilege.Read,
                KeyspaceId = 1,
            },
        },
    };

    private Region _region = RegionUpTo(Key('x', 2));
    private TimeSpan _now;

    public StoreAuthorizerTests() => _guard = new StoreAuthorizer(this);

    long? IStoreAuthorizerHost.PdTime => 1_000_000;

    Region? IStoreAuthorizerHost.FindRegion(ulong regionId) => regionId == _region.Id ? _region : null;

    void IStoreAuthorizerHost.ResolveLocks(ByteString start, ByteString end, IReadOnlySet<ulong> startTimestamps) =>
        _resolved.AddRange(startTimestamps);

    [Theory]
    [InlineData("780000FF", "78000100", 0xFF)]
    [InlineData("780000FF", "780001", 0xFF)]
    [InlineData("7800FFFF", "7801", 0xFFFF)]
    [InlineData("7800FFFF", "78010000", null)]
    [InlineData("78010000", "78010001", null)]
    [InlineData("78000001", "7800000200", null)]
    [InlineData("78000001", "78000003", null)]
    [InlineData("78000001", "", null)]
    [InlineData("72000001", "78000001", null)]
    [InlineData("780000", "78000001", null)]
    [InlineData("", "78000001", null)]
    [InlineData("74000001", "74000002", null)]
    public void Range_belongs_to_a_keyspace_only_if_it_ends_with_it(string start, string end, int? keyspace) =>
        Assert.Equal(
            (uint?)keyspace,
            new RequestKeyspaceFinder(hasKeyspaces: true)
                .Range(
                    ByteString.CopyFrom(Convert.FromHexString(start)),
                    ByteString.CopyFrom(Convert.FromHexString(end))
                )
                .Keyspace
        );

    [Fact]
    public void Key_outside_of_keyspaces_needs_admin_whatever_id_its_bytes_spell()
    {
        const uint Esu = 'e' << 16 | 's' << 8 | 'u';
        _policy.Grants[0].KeyspaceId = Esu;
        _policy.Grants.Add(new Grant(_policy.Grants[0]) { KeyspaceId = Esu & KeyspaceKeys.MaxId });
        _policy.Grants.Add(new Grant { User = "root", Privilege = Privilege.Admin });
        var key = ByteString.CopyFromUtf8("result");
        var request = new PrewriteRequest
        {
            PrimaryLock = key,
            Mutations =
            {
                new Mutation { Key = key, Value = ByteString.CopyFrom(new byte[300]) },
            },
        };

        Assert.NotNull(Check("writer", request).Denial);
        Assert.NotNull(Check("writer", new GetRequest { Key = key }).Denial);
        Assert.Null(Check("root", request).Response);
    }

    [Fact]
    public void Request_without_keys_passes_only_in_a_region_that_is_within_the_keyspace()
    {
        var request = new ResolveLockRequest
        {
            Context = new() { RegionId = _region.Id, RegionEpoch = _region.RegionEpoch },
        };
        Assert.Null(Check("writer", request).Response);

        _region = RegionUpTo(Key('x', 3));
        Assert.NotNull(Check("writer", request).Response!.RegionError.ServerIsBusy);

        // The request is for a former range of the region, which the replica may still have.
        _region = new Region(RegionUpTo(Key('x', 2))) { RegionEpoch = new() { Version = 6 } };
        Assert.NotNull(Check("writer", request).Response!.RegionError.RegionNotFound);
    }

    [Fact]
    public void Range_deletions_of_a_writer_are_rate_limited()
    {
        var request = new RawDeleteRangeRequest { StartKey = Key('r', 1), EndKey = Key('r', 2) };
        var responses = Enumerable.Range(0, 101).Select(_ => Check("writer", request).Response).ToList();
        Assert.NotNull(Assert.Single(responses, response => response is not null)!.RegionError.ServerIsBusy);
    }

    [Fact]
    public void Writer_cannot_commit_in_the_far_future_by_resolving_a_lock()
    {
        var request = new ResolveLockRequest
        {
            Keys = { _key },
            StartVersion = 7,
            CommitVersion = 8,
        };
        Assert.Null(Check("writer", request).Response);
        request.CommitVersion = long.MaxValue;
        request.TxnInfos.Add(new TxnInfo { Status = ulong.MaxValue });
        Assert.Contains("ahead of PD's clock", $"{Check("writer", request).Response}", StringComparison.Ordinal);
    }

    [Fact]
    public void Reader_cannot_make_a_store_treat_an_async_commit_as_undecided()
    {
        var request = new CheckTxnStatusRequest
        {
            Context = new() { RegionId = 4 },
            PrimaryKey = _key,
            LockTs = 7,
            ForceSyncCommit = true,
        };

        Assert.Null(Check("reader", request).Response);

        Assert.False(request.ForceSyncCommit);
        Assert.Equal([7ul], _resolved);
    }

    [Fact]
    public void Reader_cannot_push_a_commit_into_the_future()
    {
        var request = new CheckTxnStatusRequest
        {
            PrimaryKey = _key,
            LockTs = 7,
            CallerStartTs = 2_000_000ul << 18,
        };
        Assert.Contains("in the future", Check("reader", request).Denial);
    }

    [Fact]
    public void Rate_limit_admits_a_burst_and_lets_commits_borrow_from_the_next_second()
    {
        _policy.Limits.Add(new KeyspaceLimit { KeyspaceId = 1, RequestsPerSecond = 10 });

        Assert.Equal(0, Admitted("stranger", new GetRequest { Key = _key }));
        Assert.Equal(10, Admitted("writer", new GetRequest { Key = _key }));
        Assert.Equal(10, Admitted("writer", new CommitRequest { Keys = { _key } }));
        _now += TimeSpan.FromSeconds(1.5);
        Assert.Equal(5, Admitted("reader", new GetRequest { Key = _key }));

        int Admitted(string user, IRegionRequest request) =>
            Enumerable.Range(0, 100).Count(_ => Check(user, request).Response is null);
    }

    [Fact]
    public void Full_keyspace_accepts_deletions_even_without_access_control()
    {
        _policy.IsEnabled = false;
        _policy.Limits.Add(new KeyspaceLimit { KeyspaceId = 1, MaxBytes = 100 });
        _guard.Sizes = new Dictionary<uint, ulong> { [1] = 100 };

        Assert.Contains("size limit", $"{Check("stranger", Prewrite(Op.Put)).Response}");
        Assert.Null(Check("stranger", Prewrite(Op.Del)).Response);

        static PrewriteRequest Prewrite(Op op) =>
            new()
            {
                PrimaryLock = _key,
                Mutations =
                {
                    new Mutation { Op = op, Key = _key },
                },
            };
    }

    [Fact]
    public void Keyspace_DEFAULT_stands_for_all_keys_in_API_mode_v1()
    {
        _policy.ApiVersion = APIVersion.V1;
        _policy.Grants[1].KeyspaceId = 0;

        Assert.Null(Check("reader", new RawScanRequest()).Response);
        Assert.NotNull(Check("reader", new RawPutRequest { Key = _key }).Denial);
    }

    private static Region RegionUpTo(ByteString end) =>
        new()
        {
            Id = 4,
            RegionEpoch = new() { Version = 5 },
            StartKey = RegionKeys.FromTxnKey(Key('x', 1)),
            EndKey = RegionKeys.FromTxnKey(end),
        };

    private AccessDecision Check(string user, IRegionRequest request) =>
        _guard.Check(new IndexedAccessPolicy(_policy), new Caller(CallerKind.User, user), request, _now);

    private static ByteString Key(char mode, byte keyspace, string key = "") =>
        ByteString.CopyFrom([(byte)mode, 0, 0, keyspace, .. ByteString.CopyFromUtf8(key)]);
}
