using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Actors.Tests.Placement;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage;
using Reason = TiKvActors.Protocol.Kvrpcpb.WriteConflict.Types.Reason;

namespace TiKvActors.Actors.Tests.Transactions;

/// <summary>
/// Sends the messages of transactions directly to the region's leader, as TiKV's clients do. The keys are those of API
/// V1, in a cluster that also has keys of V2.
/// </summary>
[Collection<ThreeNodes>]
public sealed class TransactionTests(ThreeNodes shared)
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);

    private readonly string _prefix = shared.NewPrefix();
    private TestCluster _cluster = shared.Cluster;

    /// <summary>A key of the region that has this test's keys.</summary>
    private ByteString RegionKey => RegionKeys.FromTxnKey(Key("a"));

    [Fact]
    public async Task Reader_meets_a_lock_before_the_commit_and_sees_the_value_after_it()
    {
        var start = await TimestampAsync();
        Assert.Empty((await PrewriteAsync(start, Put("a", "1"), Put("b", "2"))).Errors);
        var meanwhile = await GetAsync("a", await TimestampAsync());
        Assert.Equal(start, meanwhile.Error.Locked.LockVersion);
        var commit = await TimestampAsync();
        Assert.Null((await CommitAsync(start, commit, "a", "b")).Error);
        Assert.True((await GetAsync("a", start)).NotFound);
        Assert.Equal("2", (await GetAsync("b", await TimestampAsync())).Value.ToStringUtf8());

        var late = await PrewriteAsync(start + 1, Put("a", "3"));
        Assert.Equal(commit, Assert.Single(late.Errors).Conflict.ConflictCommitTs);
    }

    [Fact]
    public async Task Request_with_a_timestamp_from_the_far_future_is_refused_without_effect()
    {
        var future = await TimestampAsync() + (ulong)TimestampLayout.Compose(48L * 60 * 60 * 1000, 0);
        Assert.Contains("invalid max_ts update", (await GetAsync("a", future)).Error.Abort);
        Assert.Contains(
            "invalid max_ts update",
            (await GetAsync("a", (1ul << 63) + await TimestampAsync())).Error.Abort
        );
        Assert.Contains(
            "invalid max_ts update",
            Assert.Single((await PrewriteAsync(future, Put("a", "1"))).Errors).Abort
        );
        var asked = new CheckTxnStatusRequest
        {
            PrimaryKey = Key("a"),
            LockTs = await TimestampAsync(),
            CallerStartTs = future,
        };
        Assert.Contains("invalid max_ts update", (await AskAsync<CheckTxnStatusResponse>(asked)).Error.Abort);
        Assert.True((await GetAsync("a", ulong.MaxValue)).NotFound);
    }

    /// <summary>A client whose machine has a wrong clock may send such a read.</summary>
    [Fact]
    public async Task Commits_are_visible_immediately_after_a_read_with_a_timestamp_ahead_of_PD()
    {
        await using var cluster = await UseOwnClusterAsync();
        await using var tikv = await ActorClient.ConnectAsync(_cluster.Endpoints);
        var client = tikv.Transactions;
        var now = (await client.SnapshotAsync()).Timestamp;
        var future = new Client.Transactions.Snapshot(
            tikv.TxnContext,
            now + (ulong)TimestampLayout.Compose(3_600_000, 0)
        );
        Assert.Null(await future.GetAsync("a"u8.ToArray()));
        for (byte i = 0; i < 20; i++)
        {
            await client.RunAsync(transaction => transaction.PutAsync("a"u8.ToArray(), new[] { i }));
            Assert.Equal(i, (await (await client.SnapshotAsync()).GetAsync("a"u8.ToArray()))?[0]);
        }
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task First_transaction_of_a_new_cluster_commits_in_one_phase()
    {
        await using var cluster = await UseOwnClusterAsync();
        Assert.NotEqual(
            0ul,
            (await PrewriteAsync(await TimestampAsync(), r => r.TryOnePc = true, Put("a", "0"))).OnePcCommitTs
        );
    }

    [Fact]
    public async Task One_phase_commit_gets_a_timestamp_above_every_read()
    {
        Assert.NotEqual(
            0ul,
            (await PrewriteAsync(await TimestampAsync(), r => r.TryOnePc = true, Put("a", "0"))).OnePcCommitTs
        );
        for (var i = 1; i <= 50; i++)
        {
            var start = await TimestampAsync();
            var read = await TimestampAsync();
            var before = GetAsync("a", read);
            var written = await PrewriteAsync(start, r => r.TryOnePc = true, Put("a", $"{i}"));
            Assert.Empty(written.Errors);
            // Either the read or the write may come first. In both cases, a second read at the same timestamp must
            // return the same value.
            Assert.Equal((await before).Value, (await GetAsync("a", read)).Value);
            Assert.Equal($"{i}", (await GetAsync("a", written.OnePcCommitTs)).Value.ToStringUtf8());
            Assert.Equal($"{i - 1}", (await GetAsync("a", written.OnePcCommitTs - 1)).Value.ToStringUtf8());
        }
    }

    [Fact]
    public async Task Waiting_transaction_is_woken_when_the_lock_holder_commits()
    {
        var first = await TimestampAsync();
        var second = await TimestampAsync();
        Assert.Empty((await LockAsync(first, "k")).Errors);
        var waiting = LockAsync(second, "k");
        await Eventually.TrueAsync(
            async () => (await _cluster.LeaderOfAsync(RegionKey)).Status.WaitsForLocks.Count == 1,
            "the second one waits"
        );
        await CommitPessimisticAsync(first, "k");
        // The key has changed since the second transaction asked for its lock.
        Assert.Equal(first, Assert.Single((await waiting).Errors).Conflict.ConflictTs);
        Assert.Empty((await LockAsync(second, "k", forUpdate: await TimestampAsync())).Errors);
    }

    [Fact]
    public async Task Report_of_the_node_lists_a_waiting_transaction_until_its_wait_ends()
    {
        var first = await TimestampAsync();
        var second = await TimestampAsync();
        Assert.Empty((await LockAsync(first, "k")).Errors);
        var waiting = LockAsync(second, "k");
        var node = (await _cluster.LeaderOfAsync(RegionKey)).Node;
        var wait = await Eventually.NotNullAsync(
            async () =>
                (
                    await _cluster.ReportAsync(node, new NodeReportRequest { WithLockWaits = true })
                ).LockWaits.SingleOrDefault(),
            "the second one waits"
        );
        Assert.Equal((second, first, Key("k")), (wait.WaitingTs, wait.HolderTs, wait.Key));
        Assert.Single(node.Tikv.Store!.Router.PeersWithLockWaits);
        await UnlockAsync(first, "k");
        await waiting;
        await Eventually.TrueAsync(() => !node.Tikv.Store!.Router.PeersWithLockWaits.Any(), "no peer has to be asked");
    }

    [Fact]
    public async Task Waiting_transaction_is_told_to_retry_when_the_lock_is_released_without_a_write()
    {
        var first = await TimestampAsync();
        var second = await TimestampAsync();
        Assert.Empty((await LockAsync(first, "k")).Errors);
        var waiting = LockAsync(second, "k");
        await Eventually.TrueAsync(
            async () => (await _cluster.LeaderOfAsync(RegionKey)).Status.WaitsForLocks.Count == 1,
            "the second one waits"
        );
        await UnlockAsync(first, "k");
        var conflict = Assert.Single((await waiting).Errors).Conflict;
        Assert.Equal(
            (first, 0ul, Reason.PessimisticRetry),
            (conflict.ConflictTs, conflict.ConflictCommitTs, conflict.Reason)
        );
        Assert.Empty((await LockAsync(second, "k")).Errors);
    }

    [Fact]
    public async Task Pessimistic_lock_stays_in_memory_until_the_leadership_moves()
    {
        var first = await TimestampAsync();
        var second = await TimestampAsync();
        Assert.Empty((await LockAsync(first, "k")).Errors);
        Assert.Empty((await LockAsync(first, "other")).Errors);
        Assert.False(HasLockRow((await _cluster.LeaderOfAsync(RegionKey)).Node, "k"));
        Assert.Equal(first, Assert.Single((await LockAsync(second, "k", waitMs: -1)).Errors).Locked.LockVersion);
        var scan = await AskAsync<ScanLockResponse>(new ScanLockRequest { StartKey = Key(""), MaxVersion = second });
        Assert.Equal([Key("k"), Key("other")], scan.Locks.Select(l => l.Key));

        var leader = (await _cluster.MoveLeadershipAsync(RegionKey)).Node;
        await Eventually.TrueAsync(
            () => HasLockRow(leader, "k") && HasLockRow(leader, "other"),
            "the new leader has the locks"
        );
        Assert.Equal(first, Assert.Single((await LockAsync(second, "k", waitMs: -1)).Errors).Locked.LockVersion);
        await CommitPessimisticAsync(first, "k");
        Assert.Equal("locked", (await GetAsync("k", await TimestampAsync())).Value.ToStringUtf8());
        await _cluster.AllReplicasAreEqualAsync();
    }

    [Fact]
    public async Task Transaction_that_lost_a_lock_with_its_leader_fails_if_the_key_was_written_since()
    {
        await using var cluster = await UseOwnClusterAsync();
        var mortal = (await _cluster.MoveLeadershipAsync(RegionKey, _cluster.Node(2))).Node;
        var first = await TimestampAsync();
        var second = await TimestampAsync();
        Assert.Empty((await LockAsync(first, "written")).Errors);
        Assert.Empty((await LockAsync(first, "untouched")).Errors);
        await mortal.StopAsync();
        Assert.Empty((await LockAsync(second, "written")).Errors);
        await CommitPessimisticAsync(second, "written");
        Assert.Contains(
            "PessimisticLockNotFound",
            Assert.Single((await PrewriteLockedAsync(first, "written")).Errors).Abort
        );
        await CommitPessimisticAsync(first, "untouched");
    }

    [Fact]
    public async Task Split_keeps_the_locks_that_were_only_in_memory()
    {
        var start = await TimestampAsync();
        Assert.Empty((await LockAsync(start, "k")).Errors);
        Assert.Empty((await LockAsync(start, "other")).Errors);
        var leader = (await _cluster.LeaderOfAsync(RegionKey)).Node;
        Assert.Equal(
            2,
            (await AskAsync<SplitRegionResponse>(new SplitRegionRequest { SplitKeys = { Key("l") } })).Regions.Count
        );
        Assert.True(HasLockRow(leader, "k") && HasLockRow(leader, "other"));
    }

    [Fact]
    public async Task Locks_are_replicated_when_there_is_no_memory_for_them()
    {
        await using var cluster = await UseOwnClusterAsync(1, "tikv.region.max-lock-memory = 0");
        Assert.Empty((await LockAsync(await TimestampAsync(), "k")).Errors);
        // The response is sent when the lock is committed in the log, and may come before the lock is applied.
        await Eventually.TrueAsync(() => HasLockRow(_cluster.Node(1), "k"), "the lock is applied");
    }

    /// <summary>Switches from the shared cluster to a new one, which the caller disposes.</summary>
    private async Task<TestCluster> UseOwnClusterAsync(int nodes = 3, string config = "") =>
        _cluster = await TestCluster.StartAsync(nodes, config);

    private bool HasLockRow(TestNode node, string key)
    {
        using var snapshot = node.Tikv.Engines!.Data.NewSnapshot();
        return snapshot.Get(ColumnFamily.Lock, RegionKeys.FromTxnKey(Key(key)).Span) is not null;
    }

    /// <summary>The flashback guard is part of the region's state, so it outlives the leader.</summary>
    [Fact]
    public async Task Flashback_begun_under_one_leader_is_finished_under_another()
    {
        await WriteAsync("a", "old");
        var version = await TimestampAsync();
        var start = await TimestampAsync();
        await WriteAsync("a", "new");
        var prepare = new PrepareFlashbackToVersionRequest
        {
            StartKey = Key("a"),
            EndKey = Key("b"),
            StartTs = start,
            Version = version,
        };
        Assert.Empty((await AskAsync<PrepareFlashbackToVersionResponse>(prepare)).Error);

        await _cluster.MoveLeadershipAsync(RegionKey);
        var refused = await TryAsync<PrewriteResponse>(
            new PrewriteRequest
            {
                Mutations = { Put("a", "late") },
                PrimaryLock = Key("a"),
                StartVersion = await TimestampAsync(),
                LockTtl = 3000,
            }
        );
        Assert.Equal(start, refused.RegionError.FlashbackInProgress.FlashbackStartTs);
        Assert.Equal("old", (await GetAsync("a", version)).Value.ToStringUtf8());

        var finish = new FlashbackToVersionRequest
        {
            StartKey = Key("a"),
            EndKey = Key("b"),
            StartTs = start,
            CommitTs = await TimestampAsync(),
            Version = version,
        };
        Assert.Empty((await AskAsync<FlashbackToVersionResponse>(finish)).Error);
        Assert.Equal("old", (await GetAsync("a", await TimestampAsync())).Value.ToStringUtf8());
        await WriteAsync("a", "newer");

        // A client that lost the response may repeat either step.
        Assert.Empty((await AskAsync<FlashbackToVersionResponse>(finish)).Error);
        Assert.Empty((await AskAsync<PrepareFlashbackToVersionResponse>(prepare)).Error);
        await WriteAsync("b", "newer");
        Assert.Equal("newer", (await GetAsync("a", await TimestampAsync())).Value.ToStringUtf8());
        finish.StartTs = await TimestampAsync();
        finish.CommitTs = await TimestampAsync();
        Assert.NotNull((await TryAsync<FlashbackToVersionResponse>(finish)).RegionError.FlashbackNotPrepared);
        await _cluster.AllReplicasAreEqualAsync();
    }

    private async Task WriteAsync(string key, string value)
    {
        var start = await TimestampAsync();
        Assert.Empty((await PrewriteAsync(start, Put(key, value))).Errors);
        Assert.Null((await CommitAsync(start, await TimestampAsync(), key)).Error);
    }

    [Fact]
    public async Task Deadlock_error_names_the_cycle_of_waiting_transactions()
    {
        var first = await TimestampAsync();
        var second = await TimestampAsync();
        Assert.Empty((await LockAsync(first, "a")).Errors);
        Assert.Empty((await LockAsync(second, "b")).Errors);
        var waits = LockAsync(first, "b", waitMs: 20_000);
        await Eventually.TrueAsync(
            async () => (await _cluster.LeaderOfAsync(RegionKey)).Status.WaitsForLocks.Count == 1,
            "the first one waits"
        );
        var refused = Assert.Single((await LockAsync(second, "a", waitMs: 20_000)).Errors).Deadlock;
        Assert.Equal(first, refused.LockTs);
        Assert.Equal([(first, second), (second, first)], refused.WaitChain.Select(w => (w.Txn, w.WaitForTxn)));
        await UnlockAsync(second, "b");
        Assert.Equal(Reason.PessimisticRetry, Assert.Single((await waits).Errors).Conflict.Reason);
    }

    /// <summary>
    /// The client of the transaction may be gone, for example. Then no client would know of the lock and release it.
    /// </summary>
    [Fact]
    public async Task Transaction_that_stops_waiting_for_a_lock_does_not_get_it_later()
    {
        var first = await TimestampAsync();
        var second = await TimestampAsync();
        Assert.Empty((await LockAsync(first, "a")).Errors);
        var waits = LockAsync(second, "a", waitMs: 20_000);
        await Eventually.TrueAsync(
            async () => (await _cluster.LeaderOfAsync(RegionKey)).Status.WaitsForLocks.Count == 1,
            "the second one waits"
        );
        await UnlockAsync(second, "a");
        await UnlockAsync(first, "a");
        Assert.Equal(first, Assert.Single((await waits).Errors).Locked.LockVersion);
    }

    private Task UnlockAsync(ulong start, string key) =>
        AskAsync<PessimisticRollbackResponse>(
            new PessimisticRollbackRequest
            {
                StartVersion = start,
                ForUpdateTs = start,
                Keys = { Key(key) },
            }
        );

    private Task<PrewriteResponse> PrewriteLockedAsync(ulong start, string key) =>
        PrewriteAsync(
            start,
            r =>
            {
                r.ForUpdateTs = start;
                r.PessimisticActions.Add(PrewriteRequest.Types.PessimisticAction.DoPessimisticCheck);
            },
            Put(key, "locked")
        );

    private async Task CommitPessimisticAsync(ulong start, string key)
    {
        Assert.Empty((await PrewriteLockedAsync(start, key)).Errors);
        Assert.Null((await CommitAsync(start, await TimestampAsync(), key)).Error);
    }

    private Task<PessimisticLockResponse> LockAsync(ulong start, string key, long waitMs = 0, ulong forUpdate = 0) =>
        AskAsync<PessimisticLockResponse>(
            new PessimisticLockRequest
            {
                StartVersion = start,
                ForUpdateTs = Math.Max(start, forUpdate),
                PrimaryLock = Key(key),
                LockTtl = 60_000,
                WaitTimeout = waitMs,
                Mutations =
                {
                    new Mutation { Op = Op.PessimisticLock, Key = Key(key) },
                },
            }
        );

    private Task<PrewriteResponse> PrewriteAsync(ulong start, params Mutation[] mutations) =>
        PrewriteAsync(start, _ => { }, mutations);

    private Task<PrewriteResponse> PrewriteAsync(ulong start, Action<PrewriteRequest> more, params Mutation[] mutations)
    {
        var request = new PrewriteRequest
        {
            StartVersion = start,
            PrimaryLock = mutations[0].Key,
            LockTtl = 60_000,
            Mutations = { mutations },
        };
        more(request);
        return AskAsync<PrewriteResponse>(request);
    }

    private Task<CommitResponse> CommitAsync(ulong start, ulong commit, params string[] keys) =>
        AskAsync<CommitResponse>(
            new CommitRequest
            {
                StartVersion = start,
                CommitVersion = commit,
                Keys = { keys.Select(Key) },
            }
        );

    private Task<GetResponse> GetAsync(string key, ulong version) =>
        AskAsync<GetResponse>(new GetRequest { Key = Key(key), Version = version });

    private async Task<T> AskAsync<T>(IRegionRequest request)
        where T : class, IRegionResponse
    {
        var response = await TryAsync<T>(request);
        Assert.Null(response.RegionError);
        return response;
    }

    private async Task<T> TryAsync<T>(IRegionRequest request)
        where T : class, IRegionResponse
    {
        var leader = await _cluster.LeaderOfAsync(RegionKey);
        request.Context = leader.Status.NewContext(APIVersion.V1);
        return await _cluster.Client.Selection(leader.Node, "kv").Ask<T>(request, _timeout);
    }

    private async Task<ulong> TimestampAsync()
    {
        var pd = _cluster.Client.Selection(_cluster.Node(1), "pd");
        return (ulong)await pd.TimestampAsync(await pd.ClusterIdAsync());
    }

    private Mutation Put(string key, string value) =>
        new()
        {
            Op = Op.Put,
            Key = Key(key),
            Value = ByteString.CopyFromUtf8(value),
        };

    private ByteString Key(string key) => ByteString.CopyFromUtf8(_prefix + key);
}
