using System.Diagnostics;
using System.Net;
using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol.Cdcpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Tikvpb;
using static TiKvActors.Hosting.Tests.Guards.SecuredCluster;
using KeyRange = TiKvActors.Client.KeyRange;

namespace TiKvActors.Hosting.Tests.Guards;

/// <summary>Tenants use their keyspaces, and try to get out of them.</summary>
[Collection(nameof(SecuredCluster))]
public sealed class TenantTests(SecuredCluster cluster)
{
    private static readonly ByteString _value = ByteString.CopyFromUtf8("v");

    [Fact]
    public async Task TiDB_with_the_certificate_of_a_user_is_told_which_one_it_needs()
    {
        var etcd = new Protocol.Etcdserverpb.KV.KVClient(cluster.Channel("admin", Ports.Pd));
        var registration = new Protocol.Etcdserverpb.PutRequest
        {
            Key = ByteString.CopyFromUtf8("/tidb/server/info/1"),
        };

        var refusal = await Assert.ThrowsAsync<RpcException>(async () => await etcd.PutAsync(registration));

        Assert.Contains("tkv cert create node", refusal.Status.Detail);
    }

    /// <summary>Each message claims a megabyte, and turns out to be damaged (status 13) if the node goes on.</summary>
    [Theory]
    [InlineData("0000100000")]
    [InlineData("010000000400001000")]
    public async Task Caller_without_grants_is_denied_before_its_message_is_read_or_decompressed(string frame)
    {
        Assert.Equal("7", await SendAsync("stranger"));
        Assert.Equal("13", await SendAsync("shop"));

        async Task<string> SendAsync(string user)
        {
            var http = cluster.Http(user, Ports.Store);
            var body = Convert.FromHexString(frame);
            return (await HostileTenantTests.SendAsync(http, "/tikvpb.Tikv/BatchCommands", body)).Status;
        }
    }

    [Fact]
    public async Task Tenant_uses_its_own_keyspace_and_no_other()
    {
        var own = cluster.Client("shop", "shop");
        var foreign = cluster.Client("blog", "shop");
        var reader = cluster.Client("reader", "shop");
        await using var watch = await TestWatch.BeginAsync(reader, range: KeyRange.Prefix("own"));
        await own.Raw.PutAsync("own", "raw");
        await own.Transactions.RunAsync(transaction => transaction.PutAsync("own", "transactional"));

        Assert.Equal("raw", Assert.Single(await reader.Raw.ScanAsync("own", "owo").ToListAsync()).ValueString);
        Assert.Equal(
            "transactional",
            await reader.Transactions.RunAsync(transaction => transaction.GetStringAsync("own"))
        );
        Assert.Equal(["Put own transactional"], await watch.CatchUpAsync(reader));
        Func<Task>[] attempts =
        [
            () => foreign.Raw.GetAsync("own"),
            () => foreign.Raw.BatchGetAsync(["own"]),
            async () => await foreign.Raw.ScanAsync("", "").ToListAsync(),
            () => foreign.Raw.DeleteRangeAsync("", ""),
            () => foreign.Transactions.RunAsync(transaction => transaction.GetAsync("own")),
            () => foreign.Transactions.RunAsync(transaction => transaction.PutAsync("own", "stolen")),
            () => TestWatch.BeginAsync(foreign),
            () => TestWatch.BeginAsync(foreign, new() { Raw = true }),
            () => reader.Raw.PutAsync("own", "changed"),
            () => reader.Transactions.RunAsync(transaction => transaction.DeleteAsync("own")),
            () => own.Admin.Keyspaces.CreateAsync("mine"),
            () => own.Admin.Monitoring.GetReportAsync(),
            () => own.Admin.Access.GrantAsync(new UserGrant("shop", Privilege.Admin)),
            () => cluster.Client("stranger").Raw.GetAsync("own"),
        ];
        foreach (var attempt in attempts)
            await Assert.ThrowsAsync<PermissionDeniedException>(attempt);
        Assert.Contains(
            "user blog may not read keyspace shop",
            await cluster.RunAsync("blog", 1, "raw get own --keyspace shop")
        );
    }

    [Fact]
    public async Task Stream_answers_each_request_by_its_keys_and_continues_after_a_refusal()
    {
        var forged = await cluster.ContextAsync(Key('r', 2));
        forged.KeyspaceId = 1;
        var own = await cluster.ContextAsync(Key('r', 1));
        IMessage[] requests =
        [
            new RawGetRequest { Context = forged, Key = Key('r', 2, "k") },
            new RawGetRequest { Context = own, Key = Key('r', 1, "absent") },
            new RawScanRequest
            {
                Context = own,
                StartKey = Key('r', 1),
                EndKey = Key('r', 2, "z"),
                Limit = 9,
            },
            new RawScanRequest
            {
                Context = own,
                StartKey = Key('r', 1),
                Limit = 9,
            },
            new RawScanRequest
            {
                StartKey = Key('r', 2),
                EndKey = Key('r', 0),
                Reverse = true,
                Limit = 9,
            },
            new RawScanRequest
            {
                Context = own,
                StartKey = Key('r', 1),
                EndKey = Key('r', 2),
                Limit = 9,
            },
            new PrewriteRequest
            {
                Mutations = { new Mutation { Key = Key('x', 1, "k") } },
                PrimaryLock = Key('x', 2, "k"),
            },
        ];
        using var stream = new Tikv.TikvClient(cluster.Channel("shop", Ports.Store)).BatchCommands();

        await stream.RequestStream.WriteAsync(
            new BatchCommandsRequest
            {
                Requests = { requests.Select(BatchCommandsCases.ToRequest) },
                RequestIds = { requests.Select((_, i) => (ulong)i) },
            }
        );
        await stream.RequestStream.CompleteAsync();

        var responses = await stream
            .ResponseStream.ReadAllAsync()
            .SelectMany(batch => batch.RequestIds.Zip(batch.Responses))
            .ToListAsync();
        Assert.Equal(
            [true, false, true, true, true, false, true],
            responses.OrderBy(reply => reply.First).Select(reply => $"{reply.Second}".Contains("permission denied"))
        );
    }

    /// <summary>Such a request is for the keyspace DEFAULT, even if its key looks like one of the tenant's.</summary>
    [Theory]
    [InlineData(null)]
    [InlineData(APIVersion.V1)]
    [InlineData(APIVersion.V1Ttl)]
    public async Task Raw_request_without_a_keyspace_needs_a_grant_for_the_default_one(APIVersion? mode)
    {
        var put = new RawPutRequest
        {
            Context = mode is null ? null : new Context { ApiVersion = mode.Value },
            Key = Key('r', 1, "plain"),
            Value = _value,
        };

        var refused = await new Tikv.TikvClient(cluster.Channel("shop", Ports.Store)).RawPutAsync(put);
        var accepted = await new Tikv.TikvClient(cluster.Channel("admin", Ports.Store)).RawPutAsync(put);

        Assert.Contains("user shop may not write to keyspace DEFAULT", refused.Error);
        Assert.Equal(new RawPutResponse(), accepted);
        Assert.Equal(_value.ToByteArray(), await cluster.Admin.Raw.GetAsync(put.Key.ToByteArray()));
        await cluster.Admin.Raw.DeleteAsync(put.Key.ToByteArray());
    }

    /// <summary>
    /// An import raises the version of its regions, and a request without keys is checked by its region.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Tenant_can_resolve_locks_after_an_import()
    {
        await using var own = await StartAsync("--stores 1");
        using var folder = new TemporaryDirectory();
        var file = Path.Combine(folder.Path, "rows.tsv");
        await File.WriteAllTextAsync(file, "a\t1\nz\t2\n");
        await own.RunAsync("admin", 0, $"txn import {file} --keyspace shop --mode bulk");
        var store = new Tikv.TikvClient(own.Channel("shop", Ports.Store));

        await Eventually.TrueAsync(
            async () =>
            {
                var context = await own.ContextAsync(Key('x', 1, "k"));
                var response = await store.KvResolveLockAsync(new() { Context = context, StartVersion = 1 });
                return response.Equals(new ResolveLockResponse());
            },
            "the store accepts the request"
        );
    }

    [Fact]
    public async Task Tenant_cannot_end_the_locks_of_another_one()
    {
        var (startTs, context) = await PrewriteAsync("foreign", ttl: 60_000);
        var store = new Tikv.TikvClient(cluster.Channel("blog", Ports.Store));

        var resolved = await store.KvResolveLockAsync(new() { Context = context, StartVersion = startTs });
        var released = await store.KVPessimisticRollbackAsync(
            new()
            {
                Context = context,
                StartVersion = startTs,
                ForUpdateTs = startTs,
            }
        );
        var checkedStatus = await store.KvCheckTxnStatusAsync(
            new()
            {
                Context = context,
                PrimaryKey = Key('x', 1, "foreign"),
                LockTs = startTs,
                CurrentTs = ulong.MaxValue,
            }
        );

        Assert.All([resolved.Error, released.Errors[0], checkedStatus.Error], error =>
            Assert.Contains("permission denied", error.Abort)
        );
        await CommitAsync(context, startTs, "foreign", "foreign2");
    }

    [Fact]
    public async Task Reader_cannot_decide_a_transaction()
    {
        var (startTs, context) = await PrewriteAsync("live", ttl: 60_000);
        var store = new Tikv.TikvClient(cluster.Channel("reader", Ports.Store));

        await store.KvResolveLockAsync(
            new()
            {
                Context = context,
                StartVersion = startTs,
                Keys = { Key('x', 1, "live2") },
            }
        );
        await store.KvResolveLockAsync(
            new()
            {
                Context = context,
                StartVersion = startTs,
                CommitVersion = startTs + 1,
            }
        );
        foreach (var key in new[] { "live", "live2" })
        {
            await store.KvCheckTxnStatusAsync(
                new()
                {
                    Context = context,
                    PrimaryKey = Key('x', 1, key),
                    LockTs = startTs,
                    CurrentTs = ulong.MaxValue,
                }
            );
        }

        var commitTs = await CommitAsync(context, startTs, "live", "live2");
        Assert.Equal(
            commitTs,
            (await cluster.Client("admin", "shop").Admin.Mvcc.GetAsync("live2"))!.Writes.Single().CommitTs
        );
    }

    [Fact]
    public async Task Reader_gets_past_the_locks_of_a_dead_client()
    {
        var (committed, context) = await PrewriteAsync("half", ttl: 1);
        await CommitAsync(context, committed, "half");
        await PrewriteAsync("abandoned", ttl: 1);
        var store = new Tikv.TikvClient(cluster.Channel("reader", Ports.Store));

        // The reader lies, but the store asks the primary key.
        await store.KvCheckTxnStatusAsync(
            new()
            {
                Context = context,
                PrimaryKey = Key('x', 1, "half2"),
                LockTs = committed,
                CurrentTs = ulong.MaxValue,
            }
        );
        await Eventually.TrueAsync(
            async () =>
            {
                await store.KvResolveLockAsync(
                    new()
                    {
                        Context = context,
                        StartVersion = committed,
                        CommitVersion = 0,
                    }
                );
                return (await store.MvccGetByKeyAsync(new() { Context = context, Key = Key('x', 1, "half2") }))
                    .Info
                    .Lock
                    is null;
            },
            "the store removes the lock"
        );

        var reader = cluster.Client("reader", "shop");
        Assert.Equal("v", await reader.Transactions.RunAsync(transaction => transaction.GetStringAsync("half2")));
        Assert.Null(await reader.Transactions.RunAsync(transaction => transaction.GetStringAsync("abandoned2")));
    }

    [Fact]
    public async Task Tenant_cannot_leave_locks_that_no_resolver_can_remove()
    {
        var startTs = await cluster.Admin.Admin.GetTimestampAsync();
        var context = await cluster.ContextAsync(Key('x', 1));
        var store = new Tikv.TikvClient(cluster.Channel("shop", Ports.Store));
        var unreachable = new PrewriteRequest(Prewrite("ring-c", "ring-c"))
        {
            UseAsyncCommit = true,
            Secondaries = { Key('r', 1, "k") },
        };

        Assert.Empty((await store.KvPrewriteAsync(Prewrite("ring-a", "ring-b"))).Errors);
        Assert.Empty((await store.KvPrewriteAsync(Prewrite("ring-b", "ring-a"))).Errors);
        Assert.Contains("invalid key mode", (await store.KvPrewriteAsync(unreachable)).Errors[0].Abort);

        // GC uses the same resolver as this client.
        await cluster
            .Client("shop", "shop")
            .Transactions.RunAsync(transaction => transaction.PutAsync("ring-a", "free"));

        PrewriteRequest Prewrite(string key, string primary) =>
            new()
            {
                Context = context,
                Mutations = { new Mutation { Key = Key('x', 1, key) } },
                PrimaryLock = Key('x', 1, primary),
                StartVersion = startTs,
                LockTtl = 1,
            };
    }

    [Fact]
    public async Task Tenant_cannot_run_the_clock_of_the_cluster_ahead()
    {
        var client = cluster.Client("blog", "blog");
        var watch = Stopwatch.StartNew();
        for (var i = 0; i < 8; i++)
            await client.Admin.GetTimestampsAsync(250_000);
        Assert.True(watch.Elapsed >= TimeSpan.FromSeconds(1), $"two million timestamps took {watch.Elapsed}");
    }

    [Fact]
    public async Task Tenant_has_barriers_of_its_own_which_expire()
    {
        var pd = new PD.PDClient(cluster.Channel("shop", Ports.Pd));
        var now = await cluster.Admin.Admin.GetTimestampAsync();
        var header = new RequestHeader { ClusterId = cluster.Admin.Admin.ClusterId };
        await new PD.PDClient(cluster.Channel("admin", Ports.Pd)).SetGCBarrierAsync(
            new()
            {
                Header = header,
                BarrierId = "backup",
                BarrierTs = now,
                TtlSeconds = 9000,
            }
        );

        await pd.DeleteGCBarrierAsync(new() { Header = header, BarrierId = "backup" });
        await pd.UpdateServiceGCSafePointAsync(
            new()
            {
                Header = header,
                ServiceId = ByteString.CopyFromUtf8("gc_worker"),
                SafePoint = now,
                TTL = long.MaxValue,
            }
        );
        var refusal = await Assert.ThrowsAsync<RpcException>(async () =>
            await pd.SetGCBarrierAsync(
                new()
                {
                    Header = header,
                    BarrierId = "old",
                    BarrierTs = 1,
                    TtlSeconds = 9,
                }
            )
        );

        var state = await cluster.Admin.Admin.Gc.GetStateAsync();
        Assert.Equal(
            [("backup", false), ("user/shop/gc_worker", true)],
            state.Barriers.Select(b => (b.BarrierId, b.TtlSeconds <= 600)).Order()
        );
        Assert.Equal(StatusCode.PermissionDenied, refusal.StatusCode);
        Assert.Empty((await pd.GetGCStateAsync(new() { Header = header })).GcState.GcBarriers);
    }

    [Fact]
    public async Task Subscription_with_bounds_that_a_store_would_ignore_is_refused()
    {
        var context = await cluster.ContextAsync(Key('x', 1));
        var start = RegionKeys.FromTxnKey(Key('x', 2));
        var end = RegionKeys.FromTxnKey(Key('x', 3));
        using var feed = new ChangeData.ChangeDataClient(cluster.Channel("blog", Ports.Store)).EventFeed();

        foreach (
            var bounds in new[]
            {
                (ByteString.Empty, end),
                (start, ByteString.Empty),
                (ByteString.CopyFrom([.. start, 0]), end),
            }
        )
        {
            await feed.RequestStream.WriteAsync(
                new()
                {
                    RegionId = context.RegionId,
                    RegionEpoch = context.RegionEpoch,
                    StartKey = bounds.Item1,
                    EndKey = bounds.Item2,
                }
            );
            while (await feed.ResponseStream.MoveNext() && feed.ResponseStream.Current.Events.Count == 0)
            {
                // A heartbeat.
            }

            Assert.Contains("permission denied", Assert.Single(feed.ResponseStream.Current.Events).Error.Refusal);
        }
    }

    [Fact]
    public async Task Revocation_reaches_open_streams()
    {
        await cluster.RunAsync("admin", 0, "ctl user grant guest write blog");
        await cluster.RunAsync("admin", 0, "ctl user grant guest read shop");
        var client = cluster.Client("guest", "blog");
        await client.Raw.PutAsync("guest", "welcome");
        await using var watch = await TestWatch.BeginAsync(client);
        using var timestamps = new PD.PDClient(cluster.Channel("guest", Ports.Pd)).Tso();
        await timestamps.RequestStream.WriteAsync(
            new()
            {
                Header = new() { ClusterId = client.Admin.ClusterId },
                Count = 1,
            }
        );
        Assert.True(await timestamps.ResponseStream.MoveNext());

        await cluster.RunAsync("admin", 0, "ctl user revoke guest write blog");
        await cluster
            .Client("blog", "blog")
            .Transactions.RunAsync(transaction => transaction.PutAsync("secret", "later"));

        await Assert.ThrowsAsync<PermissionDeniedException>(() => client.Raw.PutAsync("guest", "again"));
        await Assert.ThrowsAsync<PermissionDeniedException>(() => watch.UntilAsync(_ => false));
        Assert.Empty(watch.Changes);
        await cluster.RunAsync("admin", 0, "ctl user remove guest");
        var end = await Assert.ThrowsAsync<RpcException>(() => timestamps.ResponseStream.MoveNext());
        Assert.Equal(StatusCode.PermissionDenied, end.StatusCode);
    }

    [Fact]
    public async Task Administrator_cannot_be_locked_out()
    {
        Assert.Contains("lock you out", await cluster.RunAsync("admin", 1, "ctl user revoke admin admin"));
        Assert.Contains("at least one user", await cluster.RunAsync("node", 1, "ctl user remove admin"));
        await cluster.RunAsync("admin", 0, "ctl access disable");
        Assert.Contains("tkv ctl user grant shop admin", await cluster.RunAsync("shop", 1, "ctl access enable"));
        Assert.Contains("lock you out", await PostAsync("shop", "enable-access"));
        await cluster.RunAsync("node", 0, "ctl access enable");
        Assert.Contains("lock you out", await PostAsync("admin", "revoke?user=admin&privilege=admin"));

        async Task<string> PostAsync(string user, string action) =>
            await (
                await cluster.Http(user, Ports.Management).PostAsync($"/actions/{action}", null)
            ).Content.ReadAsStringAsync();
    }

    [Theory]
    [InlineData(Ports.Management, "GET /ready", "stranger")]
    [InlineData(Ports.Management, "GET /metrics", "monitor")]
    [InlineData(Ports.Management, "GET /access", "monitor")]
    [InlineData(Ports.Management, "GET /data?keyspace=shop", "admin")]
    [InlineData(Ports.Management, "GET /key?keyspace=shop&key=k", "admin")]
    [InlineData(Ports.Management, "GET /watch", "admin")]
    [InlineData(Ports.Management, "POST /actions/grant?user=monitor&privilege=monitor", "admin")]
    [InlineData(Ports.Status, "GET /status", "stranger")]
    [InlineData(Ports.Status, "GET /config", "monitor")]
    [InlineData(Ports.Status, "GET /metrics", "monitor")]
    [InlineData(Ports.Pd, "GET /pd/api/v1/min-resolved-ts", "shop")]
    [InlineData(Ports.Pd, "GET /pd/api/v1/regions", "monitor")]
    [InlineData(Ports.Pd, "POST /pd/api/v1/config", "admin")]
    public async Task Page_answers_only_users_with_its_grant(int port, string request, string leastUser)
    {
        string[] users = ["stranger", "shop", "monitor", "admin"];
        foreach (var user in users)
        {
            var method = new HttpMethod(request.Split(' ')[0]);
            var url = request.Split(' ')[1];
            using var message = new HttpRequestMessage(method, url);
            if (port == Ports.Pd && method == HttpMethod.Post)
                message.Content = new StringContent("""{"leader-schedule-limit":4}""", null, "application/grpc");
            using var response = await cluster.Http(user, port).SendAsync(message);
            var isAllowed = users.IndexOf(user) >= users.IndexOf(leastUser);
            Assert.Equal((user, isAllowed ? HttpStatusCode.OK : HttpStatusCode.Forbidden), (user, response.StatusCode));
        }
    }

    [Fact]
    public async Task Audit_log_has_changes_and_refusals_but_no_secrets()
    {
        await cluster.RunAsync("admin", 0, "ctl keyspace create audited");
        await Assert.ThrowsAsync<ServerErrorException>(() =>
            cluster.Admin.Admin.LogBackups.CreateAsync(
                new LogBackupTask { Name = "?", Location = "s3://ada:hunter2@bucket/?token=hunter2" }
            )
        );
        await Assert.ThrowsAsync<ServerErrorException>(() =>
            cluster.Admin.Admin.LogBackups.CreateAsync(
                new LogBackupTask
                {
                    Name = "?",
                    Location = Path.GetFullPath("/backups"),
                    KeyVariable = "hunter2",
                }
            )
        );
        var padded = new StringContent(new string(' ', 3000) + """{ "name": "p\u0061dded" }""");
        (
            await cluster.Http("admin", Ports.Pd).PostAsync($"/pd/api/v2/keyspaces?{new string('&', 3000)}", padded)
        ).EnsureSuccessStatusCode();
        await cluster.RunAsync("intruder", 1, "ctl keyspace create stolen");

        await HasLineAsync("changes", "\"name\":\"admin\"", "/CreateKeyspace", "audited", "\"outcome\":\"done\"");
        await HasLineAsync("changes", "/CreateLogBackup", "failed: ");
        await HasLineAsync("changes", "POST /pd/api/v2/keyspaces", """{\"name\":\"padded\"}""");
        await HasLineAsync("refusals", "\"address\":\"127.0.0.1\"", "user intruder has no grants");
        Assert.DoesNotContain("hunter2", await ReadAsync("changes"));
        Assert.Contains(
            "user intruder",
            await cluster.Http("monitor", Ports.Management).GetStringAsync("/events?kind=refusal")
        );

        Task HasLineAsync(string file, params string[] parts) =>
            Eventually.TrueAsync(
                async () => (await ReadAsync(file)).Split('\n').Any(line => parts.All(line.Contains)),
                $"a line with {parts[^1]}"
            );

        async Task<string> ReadAsync(string file)
        {
            var path = cluster.FileOf("store-1", "audit", $"{file}.jsonl");
            return File.Exists(path) ? await File.ReadAllTextAsync(path) : "";
        }
    }

    [Fact]
    public async Task Keyspace_is_held_to_its_rate_and_others_are_not()
    {
        const int Rate = 50;
        await cluster.RunAsync("admin", 0, $"ctl keyspace limit blog --requests {Rate} --size 1GiB");
        (
            await cluster
                .Http("admin", Ports.Management)
                .PostAsync("/actions/limit?keyspace=blog&requests=&mebibytes=0", null)
        ).EnsureSuccessStatusCode();
        var limited = cluster.Client("blog", "blog");
        var other = cluster.Client("shop", "shop");
        var watch = Stopwatch.StartNew();

        await Task.WhenAll(Enumerable.Range(0, 2 * Rate).Select(_ => limited.Raw.GetAsync("k")));
        var time = watch.Elapsed;
        await Task.WhenAll(Enumerable.Range(0, 30 * Rate).Select(_ => other.Raw.GetAsync("k")));

        Assert.True(time >= TimeSpan.FromSeconds(1), $"{2 * Rate} requests took {time}");
        Assert.Contains("no limit", await cluster.RunAsync("admin", 0, "ctl keyspace limit blog --requests unlimited"));
    }

    /// <summary>Locks a primary key and a second key of the keyspace shop.</summary>
    private async Task<(ulong StartTs, Context Context)> PrewriteAsync(string primary, ulong ttl)
    {
        var startTs = await cluster.Admin.Admin.GetTimestampAsync();
        var context = await cluster.ContextAsync(Key('x', 1));
        var response = await new Tikv.TikvClient(cluster.Channel("shop", Ports.Store)).KvPrewriteAsync(
            new()
            {
                Context = context,
                Mutations =
                {
                    new[] { primary, $"{primary}2" }.Select(key => new Mutation
                    {
                        Key = Key('x', 1, key),
                        Value = _value,
                    }),
                },
                PrimaryLock = Key('x', 1, primary),
                StartVersion = startTs,
                LockTtl = ttl,
            }
        );
        Assert.Equal(new PrewriteResponse(), response);
        return (startTs, context);
    }

    private async Task<ulong> CommitAsync(Context context, ulong startTs, params string[] keys)
    {
        var commitTs = await cluster.Admin.Admin.GetTimestampAsync();
        var response = await new Tikv.TikvClient(cluster.Channel("shop", Ports.Store)).KvCommitAsync(
            new()
            {
                Context = context,
                StartVersion = startTs,
                CommitVersion = commitTs,
                Keys = { keys.Select(key => Key('x', 1, key)) },
            }
        );
        Assert.True(response is { Error: null, RegionError: null }, $"{response}");
        return commitTs;
    }
}
