using System.Text;
using Akka.Actor;
using Akka.Cluster;
using Akka.Configuration;
using Google.Protobuf;
using TiKvActors.ActorProtocol;
using TiKvActors.Actors.Serialization;
using TiKvActors.Client;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using AkkaCluster = Akka.Cluster.Cluster;
using Kind = TiKvActors.Protocol.TxnSessionError.Types.Kind;

namespace TiKvActors.Hosting.Tests.Sessions;

/// <summary>
/// Tests transactions by messages. Actors in other actor systems send them to a cluster of three separate node
/// processes.
/// </summary>
[Trait("Tier", "Full")]
public sealed class SessionTests(ITestOutputHelper print) : IAsyncLifetime
{
    private const int MaxSessions = 20;

    private readonly ServerCluster _cluster = new(3, print)
    {
        Settings =
            "--set tikv.txn.drain-timeout=8s --set tikv.txn.max-session-size=64KiB --set "
            + $"tikv.txn.max-sessions={MaxSessions}",
    };

    /// <summary>The actor system of an application that is not a member of the cluster.</summary>
    private readonly ActorSystem _stranger = ActorSystem.Create(
        "shop",
        ConfigurationFactory
            .ParseString(
                """
                akka { loglevel = ERROR, actor.provider = remote, remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0 } }
                """
            )
            .WithFallback(RemotingDefaults.Reference())
    );

    private TikvClient _tikv = null!;

    public async ValueTask InitializeAsync()
    {
        await _cluster.StartAsync(0, 1, 2);
        await _cluster.AreMembersAsync(0, 1, 2);
        _tikv = await TikvClient.ConnectAsync(_cluster.Endpoints);
        foreach (var node in Enumerable.Range(0, 3).Select(_cluster.AddressOf))
            await Eventually.TrueAsync(
                () => BeginsHereAsync(node),
                "the cluster's version lets sessions stay on their node"
            );
    }

    public async ValueTask DisposeAsync()
    {
        await _tikv.DisposeAsync();
        await _stranger.Terminate();
        await _cluster.DisposeAsync();
    }

    [Fact]
    public async Task Transaction_ends_with_its_owner()
    {
        await ATransferAsync();
        await SerializableSessionNoticesAPhantomAsync();
        await WhatIsWrongIsSaidAsync();

        // The cluster detects when an actor on one of its members stops, so the transaction ends long before the idle
        // timeout.
        await using var member = await TikvNode.StartAsync(
            new NodeOptions
            {
                Roles = [TikvRoles.Client],
                Port = 0,
                Join = [.. Enumerable.Range(0, 3).Select(n => _cluster.AddressOf(n))],
            }.ToConfig()
        );
        await Eventually.TrueAsync(
            () => AkkaCluster.Get(member.System).State.Members.Count(m => m.Status == MemberStatus.Up) == 4,
            "the application is a member"
        );
        var owner = new SessionOwner(member.System, _cluster.AddressOf(0));
        await owner.BeginAsync(new TxnBeginRequest { Pessimistic = true });
        await owner.DoAsync<TxnPutResponse>(Put(("watched", "new")));
        Assert.True(await IsLockedAsync("watched"));
        owner.Die();
        await IsFreeAsync("watched");

        // The cluster does not notice when an owner outside it dies, so the session ends with its lease.
        var stranger = new SessionOwner(_stranger, _cluster.AddressOf(1));
        await stranger.BeginAsync(new TxnBeginRequest { Pessimistic = true });
        await stranger.DoAsync<TxnPutResponse>(Put(("leased", "new")));
        Assert.True(await IsLockedAsync("leased"));
        await IsFreeAsync("leased");
        var late = await stranger.AskAsync<TxnKeepAliveResponse>(new TxnKeepAliveRequest());
        Assert.Equal(Kind.Aborted, late.Error.Kind);
        Assert.Null(await ReadAsync("watched"));
        Assert.Null(await ReadAsync("leased"));
    }

    [Fact]
    public async Task Leaving_node_finishes_its_transactions_and_a_dead_node_leaves_their_outcomes_readable()
    {
        // After SIGTERM, the node still finishes its open transactions, but new ones begin on other nodes.
        var owner = new SessionOwner(_stranger, _cluster.AddressOf(0));
        await owner.BeginAsync(new TxnBeginRequest { Id = "patient" });
        var leaving = _cluster.NodeAt(owner.Node);
        var other = _cluster.AddressOf((leaving + 1) % 3);
        var idle = new SessionOwner(_stranger, owner.Node);
        await idle.BeginAsync();
        idle = idle.Through(other);
        await _cluster[leaving].SignalAsync("TERM");
        var next = new SessionOwner(_stranger, owner.Node);
        await Eventually.TrueAsync(
            async () =>
            {
                await next.BeginAsync();
                return next.Node != owner.Node;
            },
            "another node takes what begins"
        );
        owner = owner.Through(other);
        await owner.DoAsync<TxnPutResponse>(Put(("drained", "yes")));
        await owner.DoAsync<TxnCommitResponse>(new TxnCommitRequest { Writes = 1 });
        // The node waits for this idle transaction only until tikv.txn.drain-timeout.
        idle.Tell(new TxnGetRequest { Keys = { Bytes("drained") } });
        await idle.HearAsync<TxnGetResponse>();
        // The transaction commits now, because the next step may take longer than a session waits for its owner.
        await next.DoAsync<TxnCommitResponse>(new TxnCommitRequest());
        await NothingIsRefusedForGoodAsync(leaving, owner.Request);
        Assert.Equal(0, await _cluster[leaving].ExitAsync());
        Assert.Equal("yes", await ReadAsync("drained"));
        var left = await idle.AskAsync<TxnGetResponse>(new TxnGetRequest { Keys = { Bytes("drained") } });
        Assert.Equal(Kind.Aborted, left.Error.Kind);
        await _cluster.StartAsync(leaving);
        await _cluster.AreMembersAsync(0, 1, 2);

        // Two transactions run on one node. One is committed, but its response is not read. The other has half of its
        // locks when the node dies, because it waits for the prewrite of an older transaction.
        await RowTestBase.HoldAsync(_tikv, "DEFAULT", "many199");
        var (done, half) = await TwoOnOneNodeAsync(other);
        await half.DoAsync<TxnPutResponse>(Put([.. Enumerable.Range(0, 200).Select(i => ($"many{i:d3}", "new"))]));
        half.Tell(new TxnCommitRequest { Writes = 1 });
        // A pessimistic lock as the probe would make the commit give way.
        await Eventually.TrueAsync(
            async () =>
                (await _tikv.Admin.Mvcc.ListOldestLocksAsync(1000)).Any(held =>
                    held.Transaction == half.Request.StartTimestamp
                ),
            "the first keys are prewritten"
        );
        await done.DoAsync<TxnPutResponse>(Put(("done", "yes")));
        done.Tell(new TxnCommitRequest { Writes = 1 });
        await Eventually.TrueAsync(async () => await ReadAsync("done") == "yes", "it is committed");
        var dying = _cluster.NodeAt(done.Node);
        await _cluster[dying].KillAsync();

        // Ask another node than the one to which the connection has just been lost.
        var asking = new SessionOwner(
            _stranger,
            _cluster.AddressOf(Enumerable.Range(0, 3).First(n => n != dying && n != leaving))
        );
        var committed = await OutcomeAsync(asking, done.Request);
        Assert.True(committed > done.Request.StartTimestamp);
        Assert.Equal(0ul, await OutcomeAsync(asking, half.Request));
        await IsFreeAsync("many000");
        Assert.Null(await ReadAsync("many000"));
        Assert.Equal(committed, await OutcomeAsync(asking, done.Request));
    }

    /// <summary>
    /// Sends requests to the leaving node until its process exits, and checks that it answers none of them with
    /// <c>Refused</c>.
    /// </summary>
    private async Task NothingIsRefusedForGoodAsync(int leaving, TxnOutcomeRequest outcome)
    {
        var router = _stranger.ActorSelection($"akka.tcp://tikv@{_cluster.AddressOf(leaving)}/user/tikv/txn");
        var begin = new TxnBeginRequest { Id = "late", PlacementKey = Bytes("drained") };
        for (var exit = _cluster[leaving].ExitAsync(); !exit.IsCompleted; )
        {
            try
            {
                var timeout = TimeSpan.FromSeconds(1);
                Assert.NotEqual(
                    Kind.Refused,
                    (await router.Ask<TxnOutcomeResponse>(outcome.Clone(), timeout)).Error?.Kind
                );
                Assert.NotEqual(Kind.Refused, (await router.Ask<TxnBeginResponse>(begin.Clone(), timeout)).Error?.Kind);
            }
            catch (AskTimeoutException)
            {
                // The process has exited, or is about to end.
            }
        }
    }

    private async Task ATransferAsync()
    {
        var owner = new SessionOwner(_stranger, _cluster.AddressOf(2));
        await owner.BeginAsync(new TxnBeginRequest { Id = "opening", PlacementKey = Bytes("account:ada") });
        Assert.Equal(await LeaderAsync(), owner.Node);
        var first = owner.Session;
        // An owner that didn't receive the response retries the request, and gets the same session.
        await owner.BeginAsync(new TxnBeginRequest { Id = "opening", PlacementKey = Bytes("account:ada") });
        Assert.Equal(first, owner.Session);
        var put = await owner.DoAsync<TxnPutResponse>(Put(("account:ada", "150"), ("account:grace", "0")));
        Assert.Equal("account:ada", put.PrimaryKey.ToStringUtf8());
        Assert.Null(await ReadAsync("account:ada"));
        var commit = await owner.DoAsync<TxnCommitResponse>(new TxnCommitRequest { Writes = 1 });
        Assert.Equal("150", await ReadAsync("account:ada"));
        Assert.Equal(commit.CommitTimestamp, await OutcomeAsync(owner, owner.Request));

        // The owner does not wait for responses here: they come in the order of the requests.
        await owner.BeginAsync(new TxnBeginRequest { Pessimistic = true });
        owner.Tell(new TxnLockRequest { Keys = { Bytes("account:ada"), Bytes("account:none") } });
        owner.Tell(Put(("account:ada", "50")));
        owner.Tell(Put(("account:grace", "100")));
        owner.Tell(new TxnDeleteRequest { Keys = { Bytes("account:none") } });
        owner.Tell(
            new TxnScanRequest
            {
                StartKey = Bytes("account:"),
                EndKey = Bytes("account;"),
                Limit = 1,
            }
        );
        owner.Tell(new TxnCommitRequest { Writes = 4 });
        var locked = await owner.HearAsync<TxnLockResponse>();
        Assert.Equal(["150", ""], locked.Values.Select(v => v.Value.ToStringUtf8()));
        Assert.Equal([false, true], locked.Values.Select(v => v.NotFound));
        await owner.HearAsync<TxnPutResponse>();
        await owner.HearAsync<TxnPutResponse>();
        await owner.HearAsync<TxnDeleteResponse>();
        var page = await owner.HearAsync<TxnScanResponse>();
        Assert.Equal("50", Assert.Single(page.Values).Value.ToStringUtf8());
        Assert.Equal("account:grace", page.ResumeKey.ToStringUtf8());
        Assert.Null((await owner.HearAsync<TxnCommitResponse>()).Error);
        Assert.Equal(("50", "100"), (await ReadAsync("account:ada"), await ReadAsync("account:grace")));
    }

    private async Task WhatIsWrongIsSaidAsync()
    {
        var owner = new SessionOwner(_stranger, _cluster.AddressOf(0));
        // The commit states two writes, but the node received only one. A lost message must not lead to half of a
        // transaction.
        await owner.BeginAsync();
        await owner.DoAsync<TxnPutResponse>(Put(("half", "1")));
        var commit = await owner.AskAsync<TxnCommitResponse>(new TxnCommitRequest { Writes = 2 });
        Assert.Equal(Kind.Aborted, commit.Error.Kind);
        Assert.Equal(0ul, await OutcomeAsync(owner, owner.Request));
        Assert.Null(await ReadAsync("half"));

        // The error that ends a transaction is returned to all later requests.
        await owner.BeginAsync();
        owner.Tell(new TxnPutRequest { Values = { new TxnValue { Key = Bytes("account:ada") } }, Insert = true });
        owner.Tell(new TxnGetRequest { Keys = { Bytes("account:ada") } });
        Assert.Null((await owner.HearAsync<TxnPutResponse>()).Error);
        Assert.Null((await owner.HearAsync<TxnGetResponse>()).Error);
        commit = await owner.AskAsync<TxnCommitResponse>(new TxnCommitRequest { Writes = 1 });
        Assert.Equal((Kind.AlreadyExists, "account:ada"), (commit.Error.Kind, commit.Error.Key.ToStringUtf8()));
        var after = await owner.AskAsync<TxnGetResponse>(new TxnGetRequest { Keys = { Bytes("account:ada") } });
        Assert.Equal(Kind.AlreadyExists, after.Error.Kind);

        await owner.BeginAsync();
        await owner.DoAsync<TxnPutResponse>(Put(("large", new string('x', 40_000))));
        var large = await owner.AskAsync<TxnPutResponse>(Put(("larger", new string('x', 40_000))));
        Assert.Equal(Kind.TooLarge, large.Error.Kind);
        await owner.BeginAsync(new TxnBeginRequest { MaxResponseBytes = 100 });
        await owner.DoAsync<TxnPutResponse>(Put(("large", new string('x', 1_000))));
        Assert.Equal(
            Kind.Invalid,
            (await owner.AskAsync<TxnGetResponse>(new TxnGetRequest { Keys = { Bytes("large") } })).Error.Kind
        );
        Assert.Equal(
            Kind.Invalid,
            (await owner.AskAsync<TxnGetResponse>(new TxnGetRequest { Keys = { ByteString.Empty } })).Error.Kind
        );
        var unread = await owner.AskAsync<TxnLockResponse>(
            new TxnLockRequest { Keys = { Bytes("large") }, WaitTimeout = long.MaxValue }
        );
        Assert.Equal(Kind.Invalid, unread.Error.Kind);
        // Refused requests do not count as writes.
        await owner.DoAsync<TxnCommitResponse>(new TxnCommitRequest { Writes = 1 });
        await owner.BeginAsync();
        await owner.DoAsync<TxnRollbackResponse>(new TxnRollbackRequest());
        await owner.DoAsync<TxnRollbackResponse>(new TxnRollbackRequest());
        var unknown = await owner.AskAsync<TxnCommitResponse>(new TxnCommitRequest());
        Assert.Equal(Kind.Undetermined, unknown.Error.Kind);
        var nobody = new SessionOwner(_stranger, _cluster.AddressOf(0));
        Assert.Equal(Kind.Invalid, (await nobody.AskAsync<TxnGetResponse>(new TxnGetRequest())).Error.Kind);

        // A node with tikv.txn.max-sessions open sessions refuses new ones until one of them ends.
        var many = new List<SessionOwner>();
        for (var i = 0; i < MaxSessions; i++)
        {
            many.Add(new SessionOwner(_stranger, _cluster.AddressOf(0)));
            await many[^1].BeginAsync();
        }

        Assert.Equal(Kind.ServerIsBusy, (await owner.AskAsync<TxnBeginResponse>(new TxnBeginRequest())).Error.Kind);
        foreach (var one in many)
            await one.DoAsync<TxnRollbackResponse>(new TxnRollbackRequest());
        await owner.BeginAsync();
        await owner.DoAsync<TxnRollbackResponse>(new TxnRollbackRequest());
    }

    /// <summary>Returns host:port of the node that leads the region of all transactional keys.</summary>
    private async Task<string> LeaderAsync()
    {
        await using var tikv = await TikvClient.ConnectAsync(_cluster.Endpoints);
        var admin = tikv.Admin;
        var start = new TxnKeySpace(APIVersion.V2, KeyspaceId.Default).ToRegionKey(ByteString.CopyFrom("x\0\0\0"u8));
        var leader = (await admin.Regions.ListAsync())
            .Last(r => r.Region.StartKey.Span.SequenceCompareTo(start.Span) <= 0)
            .Leader!;
        return _cluster.AddressOfStore((await admin.Stores.ListAsync()).Single(s => s.Id == leader.StoreId).Address);
    }

    private async Task<(SessionOwner First, SessionOwner Second)> TwoOnOneNodeAsync(string through)
    {
        var first = new SessionOwner(_stranger, through);
        await first.BeginAsync();
        var second = new SessionOwner(_stranger, through);
        await second.BeginAsync();
        Assert.Equal(first.Node, second.Node);
        return (first, second);
    }

    private async Task<bool> BeginsHereAsync(string node)
    {
        var owner = new SessionOwner(_stranger, node);
        await owner.BeginAsync();
        await owner.DoAsync<TxnRollbackResponse>(new TxnRollbackRequest());
        return Node.Sessions.SessionIds.NodeOf(owner.Session) == node;
    }

    private static async Task<ulong> OutcomeAsync(SessionOwner owner, TxnOutcomeRequest request)
    {
        var outcome = await owner.AskAsync<TxnOutcomeResponse>(request.Clone());
        Assert.Null(outcome.Error);
        return outcome.CommitTimestamp;
    }

    private async Task<bool> IsLockedAsync(string key)
    {
        await using var other = await _tikv.Transactions.BeginAsync(new TransactionOptions { Pessimistic = true });
        try
        {
            await other.LockAsync(Key(key), TimeSpan.Zero);
            return false;
        }
        catch (LockTimeoutException)
        {
            return true;
        }
    }

    private Task IsFreeAsync(string key) =>
        Eventually.TrueAsync(async () => !await IsLockedAsync(key), $"\"{key}\" is locked by nobody");

    private async Task SerializableSessionNoticesAPhantomAsync()
    {
        var owner = new SessionOwner(_stranger, _cluster.AddressOf(0));
        await owner.BeginAsync(new TxnRequests().Begin());
        await owner.DoAsync<TxnScanResponse>(new TxnScanRequest { StartKey = Bytes("room:"), EndKey = Bytes("room;") });
        await owner.DoAsync<TxnPutResponse>(Put(("room:ada", "")));
        await _tikv.Transactions.RunAsync(other => other.PutAsync("room:grace", ""));
        var refusal = (await owner.AskAsync<TxnCommitResponse>(new TxnCommitRequest { Writes = 1 })).Error;
        Assert.Equal((Kind.Aborted, "room:grace"), (refusal.Kind, refusal.Key.ToStringUtf8()));
    }

    private async Task<string?> ReadAsync(string key) =>
        await (await _tikv.Transactions.SnapshotAsync()).GetAsync(Key(key)) is { } value
            ? Encoding.UTF8.GetString(value)
            : null;

    private static TxnPutRequest Put(params (string Key, string Value)[] pairs) =>
        new() { Values = { pairs.Select(p => new TxnValue { Key = Bytes(p.Key), Value = Bytes(p.Value) }) } };

    private static ByteString Bytes(string text) => ByteString.CopyFromUtf8(text);

    private static byte[] Key(string text) => Encoding.UTF8.GetBytes(text);
}
