using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Client.Tests;

/// <summary>Tests how calls handle errors, lost responses, timeouts and cancellation.</summary>
public class RawApiFailureTests
{
    private static readonly Func<TikvClientOptions, TikvClientOptions> Impatient = o =>
        o with
        {
            AttemptTimeout = TimeSpan.FromMilliseconds(40),
            SlowAttemptTimeout = TimeSpan.FromMilliseconds(40),
            PdAttemptTimeout = TimeSpan.FromMilliseconds(40),
        };
    private static readonly TimeSpan Soon = TimeSpan.FromMilliseconds(300);
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(20);
    private static readonly ReadOnlyMemory<byte> K = "k".B();

    private readonly FakeCluster _cluster = new();

    public static TheoryData<string> Retried =>
        [
            .. Protocol
                .Errorpb.Error.Descriptor.Fields.InDeclarationOrder()
                .Select(f => f.Name)
                .Where(f =>
                    f is not ("message" or "raft_entry_too_large" or "FlashbackInProgress" or "FlashbackNotPrepared")
                ),
        ];

    [Theory, MemberData(nameof(Retried))]
    public async Task Call_succeeds_after_a_temporary_region_error(string field)
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Raw;
        await client.PutAsync(K, "v".B());
        var failures = 2;
        _cluster.OnKv = (_, request, _, _) =>
            Task.FromResult(failures-- > 0 ? FakeCluster.Failed(request, ErrorWith(field)) : null);
        Assert.Equal("v", (await client.GetAsync(K)).S());
        Assert.True(failures < 0); // other peers may have been asked and named the leader
    }

    [Theory]
    [InlineData("raft_entry_too_large", typeof(InvalidRequestException))]
    [InlineData("FlashbackInProgress", typeof(ServerErrorException))]
    [InlineData("FlashbackNotPrepared", typeof(ServerErrorException))]
    public async Task Call_fails_immediately_on_a_permanent_region_error(string field, Type exception)
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Raw;
        _cluster.OnKv = (_, request, _, _) =>
            Task.FromResult<IRegionResponse?>(FakeCluster.Failed(request, ErrorWith(field)));
        var e = await Assert.ThrowsAsync(exception, () => client.PutAsync(K, K));
        Assert.Contains("put of key \"k\"", e.Message);
    }

    [Fact]
    public async Task First_calls_of_a_client_share_one_request_for_the_addresses_of_the_stores()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var requests = 0;
        var response = new TaskCompletionSource();
        _cluster.OnPd = async (_, request, _) =>
        {
            if (request is Protocol.Pdpb.GetAllStoresRequest)
            {
                Interlocked.Increment(ref requests);
                await response.Task;
            }

            return null;
        };
        var puts = Enumerable.Range(0, 100).Select(_ => tikv.Raw.PutAsync(K, K)).ToList();
        response.SetResult();
        await Task.WhenAll(puts);
        Assert.Equal(1, requests);
    }

    [Fact]
    public async Task A_new_leader_is_found()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Raw;
        await client.PutAsync(K, "1".B());
        _cluster.Lead(0, 3);
        await client.PutAsync(K, "2".B());
        Assert.Equal(["n1:1", "n1:1", "n3:3"], _cluster.KvRequests.Select(r => r.Address));
        await client.PutAsync(K, "3".B());
        Assert.Equal("n3:3", _cluster.KvRequests.Last().Address);
    }

    /// <summary>A store that is starting knows no region yet. The other stores serve, with or without PD.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Client_uses_its_cached_regions_while_PD_is_silent(bool scans)
    {
        await using var tikv = await _cluster.ConnectAsync(Impatient);
        var client = tikv.Raw;
        await client.PutAsync(K, "1".B());
        _cluster.Lead(0, 3);
        _cluster.OnPd = async (_, _, attempt) =>
        {
            await Task.Delay(Timeout.Infinite, attempt);
            return null;
        };
        _cluster.OnKv = (address, request, _, _) =>
            Task.FromResult(
                address == "n1:1"
                    ? FakeCluster.Failed(request, RegionErrors.RegionNotFound(request.Context.RegionId))
                    : null
            );
        if (scans)
            Assert.Equal(
                "1",
                Assert.Single(
                    await client
                        .ScanAsync(default, default, new ScanOptions { Reverse = true })
                        .Select(p => p.Value.S())
                        .ToListAsync()
                )
            );
        else
            await client.PutAsync(K, "2".B());
        Assert.Equal("n3:3", _cluster.KvRequests.Last().Address);
    }

    [Fact]
    public async Task Client_uses_its_cached_regions_while_PD_is_starting()
    {
        await using var tikv = await _cluster.ConnectAsync(Impatient);
        var client = tikv.Raw;
        await client.PutAsync(K, "1".B());
        _cluster.Lead(0, 3);
        var starting = new Protocol.Pdpb.Error { Type = ErrorType.NotBootstrapped, Message = "PD is starting" };
        _cluster.OnPd = (_, request, _) =>
            Task.FromResult<IPdResponse?>(
                request is ScanRegionsRequest
                    ? new ScanRegionsResponse { Header = new ResponseHeader { Error = starting } }
                    : null
            );
        _cluster.OnKv = (address, request, _, _) =>
            Task.FromResult(
                address == "n1:1"
                    ? FakeCluster.Failed(request, RegionErrors.RegionNotFound(request.Context.RegionId))
                    : null
            );
        await client.PutAsync(K, "2".B());
        Assert.Equal("n3:3", _cluster.KvRequests.Last().Address);
    }

    [Fact]
    public async Task Batch_is_regrouped_when_a_region_splits()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Raw;
        await client.PutAsync(K, "warm".B());
        foreach (var key in new[] { "c", "f", "i" })
            _cluster.Split(key);
        await client.BatchPutAsync([.. "abcdefghij".Select(c => new RawKeyValue(c.ToString().B(), c.ToString().B()))]);
        Assert.Equal(
            "abcdefghijk",
            string.Concat(await client.ScanAsync(default, default).Select(p => p.Key.S()).ToListAsync())
        );
    }

    [Fact]
    public async Task Read_with_a_lost_response_is_retried_on_another_peer()
    {
        await using var tikv = await _cluster.ConnectAsync(Impatient);
        var client = tikv.Raw;
        _cluster.Lead(0, 2);
        _cluster.OnKv = LoseWhen((address, _) => address == "n1:1");
        Assert.Null(await client.GetAsync(K));
        Assert.Equal("n2:2", _cluster.KvRequests.Last().Address);
    }

    [Fact]
    public async Task Write_with_a_lost_response_does_not_undo_a_newer_one()
    {
        await using var tikv = await _cluster.ConnectAsync();
        Func<IRawClient, Task>[] writes =
        [
            raw => raw.PutAsync(K, "older"),
            raw => raw.DeleteAsync(K),
            raw => raw.BatchPutAsync([new RawKeyValue(K, "older")]),
            raw => raw.BatchDeleteAsync([K]),
            raw => raw.DeleteRangeAsync(default, default),
        ];
        foreach (var write in writes)
        {
            _cluster.OnKv = async (address, request, delivery, _) =>
            {
                _cluster.OnKv = null;
                Assert.True(delivery.TryMarkSent());
                _cluster.Handle(address, request);
                await tikv.Raw.PutAsync(K, "newer");
                throw new NodeUnreachableException(address, "lost");
            };
            await Assert.ThrowsAsync<UndeterminedException>(() => write(tikv.Raw));
            Assert.Equal("newer", _cluster.Value("k"));
        }
    }

    [Fact]
    public async Task Get_succeeds_at_a_leader_that_needs_longer_than_one_attempt()
    {
        await using var tikv = await _cluster.ConnectAsync(Impatient);
        _cluster.OnKv = LoseWhen(
            (address, request) => address == "n1:1" && request.Context.MaxExecutionDurationMs < 60
        );
        Assert.Null(await tikv.Raw.GetAsync(K));
        Assert.Equal(2, _cluster.KvRequests.Count(request => request.Address == "n1:1"));
    }

    [Fact]
    public async Task A_put_that_is_never_answered_is_undetermined()
    {
        await using var tikv = await _cluster.ConnectAsync(Impatient, callTimeout: Soon);
        var client = tikv.Raw;
        _cluster.OnKv = LoseWhen((_, _) => true);
        var e = await Assert.ThrowsAsync<UndeterminedException>(() => client.PutAsync(K, K));
        Assert.Contains("outcome of put of key \"k\" is unknown", e.Message);
    }

    [Fact]
    public async Task Compare_and_swap_with_a_lost_response_is_not_retried()
    {
        await using var tikv = await _cluster.ConnectAsync(Impatient);
        var client = tikv.Raw;
        _cluster.OnKv = LoseWhen((_, _) => true);
        await Assert.ThrowsAsync<UndeterminedException>(() => client.CompareAndSwapAsync(K, null, K));
        Assert.Single(_cluster.KvRequests);
    }

    [Fact]
    public async Task Compare_and_swap_after_a_lost_response_goes_to_another_peer()
    {
        await using var tikv = await _cluster.ConnectAsync(Impatient);
        var client = tikv.Raw;
        _cluster.OnKv = LoseWhen((_, _) => true);
        for (var i = 0; i < 2; i++)
            await Assert.ThrowsAsync<UndeterminedException>(() => client.CompareAndSwapAsync(K, null, K));
        Assert.Equal(2, _cluster.KvRequests.Select(r => r.Address).Distinct().Count());
    }

    [Fact]
    public async Task Compare_and_swap_is_undetermined_when_the_store_does_not_know_the_result()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Raw;
        _cluster.OnKv = (_, request, _, _) =>
            Task.FromResult<IRegionResponse?>(
                FakeCluster.Failed(request, RegionErrors.UndeterminedResult("the peer stopped"))
            );
        Assert.Contains(
            "the peer stopped",
            (await Assert.ThrowsAsync<UndeterminedException>(() => client.CompareAndSwapAsync(K, null, K))).Message
        );
    }

    [Fact]
    public async Task Write_that_was_never_sent_is_not_undetermined()
    {
        await using var tikv = await _cluster.ConnectAsync(callTimeout: Soon);
        var client = tikv.Raw;
        _cluster.OnKv = (address, _, _, _) => throw new NodeUnreachableException(address, "connection refused");
        var e = await Assert.ThrowsAsync<DeadlineExceededException>(() => client.CompareAndSwapAsync(K, null, K));
        Assert.Contains("connection refused", e.Message);
        Assert.Contains("0.3 s", e.Message);
        Assert.Contains("majority", e.Message);
    }

    [Fact]
    public async Task Region_without_a_leader_is_unavailable()
    {
        await using var tikv = await _cluster.ConnectAsync(callTimeout: Soon);
        var client = tikv.Raw;
        _cluster.OnKv = (_, request, _, _) =>
            Task.FromResult<IRegionResponse?>(FakeCluster.Failed(request, RegionErrors.NotLeader(1, null)));
        var e = await Assert.ThrowsAsync<DeadlineExceededException>(() => client.PutAsync(K, K));
        Assert.Contains("region 1 has no known leader", e.Message);
        Assert.Equal(3, _cluster.KvRequests.Select(r => r.Address).Distinct().Count());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Leader_behind_a_firewall_is_named_with_its_address(bool dropsPackets)
    {
        await using var tikv = await _cluster.ConnectAsync(Impatient, callTimeout: TimeSpan.FromSeconds(2));
        Protocol.Metapb.Peer? leader = null;
        _cluster.OnKv = async (address, request, delivery, attempt) =>
        {
            if (address != "n1:1")
                return FakeCluster.Failed(request, RegionErrors.NotLeader(1, leader));
            leader = request.Context.Peer;
            delivery.LacksConnection = true;
            if (dropsPackets)
                await Task.Delay(Timeout.Infinite, attempt);
            throw new NodeUnreachableException(address, "connection refused");
        };
        var e = await Assert.ThrowsAsync<DeadlineExceededException>(() => tikv.Raw.PutAsync(K, K));
        Assert.Contains("the region's leader does not respond (store 1 at n1:1", e.Message);
    }

    [Fact]
    public async Task Region_without_a_quorum_is_reported_with_the_response_of_each_store()
    {
        await using var tikv = await _cluster.ConnectAsync(callTimeout: TimeSpan.FromSeconds(1));
        var client = tikv.Raw;
        _cluster.OnKv = (address, request, _, _) =>
            address == "n2:2"
                ? Task.FromResult<IRegionResponse?>(FakeCluster.Failed(request, RegionErrors.NotLeader(1, null)))
                : throw new NodeUnreachableException(address, "connection refused");
        var e = await Assert.ThrowsAsync<DeadlineExceededException>(() => client.GetAsync(K));
        Assert.Contains(
            "region 1 has no quorum (of its 3 voters, store 1 did not respond: store 1 at n1:1: "
                + "connection refused; store 2 responded: region 1 has no known leader; store 3 did not respond: "
                + "store 3 at n3:3: connection refused)",
            e.Message
        );
    }

    [Fact]
    public async Task Store_that_answered_once_is_not_reported_as_silent_when_the_call_times_out_during_a_retry()
    {
        await using var tikv = await _cluster.ConnectAsync(callTimeout: TimeSpan.FromSeconds(1));
        var client = tikv.Raw;
        var asked = 0;
        _cluster.OnKv = async (address, request, _, attempt) =>
        {
            if (address != "n2:2")
                throw new NodeUnreachableException(address, "connection refused");
            asked++;
            if (asked > 1)
                await Task.Delay(Timeout.Infinite, attempt);
            return FakeCluster.Failed(request, RegionErrors.NotLeader(1, null));
        };
        var e = await Assert.ThrowsAsync<DeadlineExceededException>(() => client.GetAsync(K));
        Assert.Equal(2, asked);
        Assert.Contains("store 2 responded: region 1 has no known leader", e.Message);
    }

    [Fact]
    public async Task Busy_store_is_reported_with_its_reason()
    {
        await using var tikv = await _cluster.ConnectAsync(callTimeout: Soon);
        var client = tikv.Raw;
        _cluster.OnKv = (_, request, _, _) =>
            Task.FromResult<IRegionResponse?>(
                FakeCluster.Failed(
                    request,
                    RegionErrors.ServerIsBusy("too many proposals", TimeSpan.FromMilliseconds(50))
                )
            );
        Assert.Contains(
            "too many proposals",
            (await Assert.ThrowsAsync<ServerIsBusyException>(() => client.PutAsync(K, K))).Message
        );
    }

    [Fact]
    public async Task Full_disk_is_reported_with_a_remedy()
    {
        await using var tikv = await _cluster.ConnectAsync(callTimeout: Soon);
        var client = tikv.Raw;
        _cluster.OnKv = (_, request, _, _) =>
            Task.FromResult<IRegionResponse?>(
                FakeCluster.Failed(request, RegionErrors.DiskFull(2, "the disk of /data has 3 MiB left"))
            );
        var e = await Assert.ThrowsAsync<DiskFullException>(() => client.PutAsync(K, K));
        Assert.Contains(
            "disk full on store 2: the disk of /data has 3 MiB left): delete keys, free space on that store's disk",
            e.Message
        );
    }

    [Fact]
    public async Task Stores_that_name_each_other_as_leader_are_not_asked_in_a_hot_loop()
    {
        await using var tikv = await _cluster.ConnectAsync(callTimeout: Soon);
        var client = tikv.Raw;
        var peers = _cluster.Regions[0].Peers;
        _cluster.OnKv = (address, request, _, _) =>
            Task.FromResult<IRegionResponse?>(
                FakeCluster.Failed(request, RegionErrors.NotLeader(1, peers[address == "n1:1" ? 1 : 0]))
            );
        await Assert.ThrowsAsync<DeadlineExceededException>(() => client.GetAsync(K));
        Assert.InRange(_cluster.KvRequests.Count, 2, 30);
    }

    [Fact]
    public async Task Error_text_of_a_response_reaches_the_caller()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Raw;
        _cluster.OnKv = (_, request, _, _) =>
            Task.FromResult<IRegionResponse?>(
                FakeCluster.Refused(request, "ttl is not enabled, but get put request with ttl")
            );
        Assert.Contains(
            "ttl is not enabled",
            (
                await Assert.ThrowsAsync<ServerErrorException>(() => client.PutAsync(K, K, TimeSpan.FromSeconds(1)))
            ).Message
        );
    }

    [Fact]
    public async Task Error_in_the_pairs_of_a_response_reaches_the_caller()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Raw;
        var refusal = new KvPair { Error = new KeyError { Abort = "a row of 9 bytes does not fit" } };
        _cluster.OnKv = (_, request, _, _) =>
            Task.FromResult<IRegionResponse?>(
                request is RawScanRequest
                    ? new RawScanResponse { Kvs = { refusal } }
                    : new RawBatchGetResponse { Pairs = { refusal } }
            );
        Assert.Contains(
            "9 bytes",
            (
                await Assert.ThrowsAsync<ServerErrorException>(async () =>
                    await client.ScanAsync(default, default).ToListAsync()
                )
            ).Message
        );
        Assert.Contains(
            "9 bytes",
            (await Assert.ThrowsAsync<ServerErrorException>(() => client.BatchGetAsync([K]))).Message
        );
    }

    [Fact]
    public async Task Write_cancelled_before_it_was_sent_is_not_undetermined()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Raw;
        var e = await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
            client.PutAsync(K, K, cancellationToken: new CancellationToken(true))
        );
        Assert.Null(e.InnerException);
        Assert.Empty(_cluster.KvRequests);
    }

    [Fact]
    public async Task Write_cancelled_after_it_was_sent_is_undetermined()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Raw;
        using var cancellation = new CancellationTokenSource();
        var lose = LoseWhen((_, _) => true);
        _cluster.OnKv = (a, r, d, t) =>
        {
            var lost = lose(a, r, d, t);
            cancellation.Cancel();
            return lost;
        };
        await Assert.ThrowsAsync<UndeterminedException>(() =>
            client.PutAsync(K, K, cancellationToken: cancellation.Token)
        );

        var e = await Assert.ThrowsAnyAsync<OperationCanceledException>(() => client.GetAsync(K, cancellation.Token));
        Assert.Null(e.InnerException);
    }

    [Fact]
    public async Task Cancellation_interrupts_a_pause_between_retries()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Raw;
        using var cancellation = new CancellationTokenSource();
        _cluster.OnKv = (_, request, _, _) =>
        {
            cancellation.CancelAfter(20);
            return Task.FromResult<IRegionResponse?>(
                FakeCluster.Failed(request, RegionErrors.ServerIsBusy("full", TimeSpan.FromSeconds(9)))
            );
        };
        await Assert
            .ThrowsAnyAsync<OperationCanceledException>(() => client.GetAsync(K, cancellation.Token))
            .WaitAsync(_timeout);
    }

    [Fact]
    public async Task Another_endpoint_is_asked_when_one_is_silent()
    {
        _cluster.OnPd = async (address, _, attempt) =>
        {
            if (address == "dead:1")
                await Task.Delay(Timeout.Infinite, attempt);
            return null;
        };
        await using var tikv = await _cluster.ConnectAsync(Impatient, "dead:1,n1:1");
        var client = tikv.Raw;
        await client.PutAsync(K, K);
        Assert.Equal(FakeCluster.Id, tikv.Admin.ClusterId);
    }

    [Fact]
    public async Task Endpoints_of_different_clusters_are_refused_although_a_third_one_never_answers()
    {
        _cluster.OnPd = async (address, _, attempt) =>
        {
            if (address == "dead:1")
                await Task.Delay(Timeout.Infinite, attempt);
            return address == "stray:1"
                ? new Protocol.Pdpb.GetMembersResponse { Header = new() { ClusterId = FakeCluster.Id + 1 } }
                : null;
        };

        var refusal = await Assert.ThrowsAsync<ConnectionFailedException>(() =>
            _cluster.ConnectAsync(options => options, "n1:1,dead:1,stray:1")
        );

        Assert.Contains(
            $"n1:1 to cluster {FakeCluster.Id}, and stray:1 to cluster {FakeCluster.Id + 1}",
            refusal.Message
        );
    }

    [Fact]
    public async Task Node_that_is_still_starting_is_asked_again()
    {
        var silent = 1;
        _cluster.OnPd = async (_, _, attempt) =>
        {
            if (silent-- > 0)
                await Task.Delay(Timeout.Infinite, attempt);
            return null;
        };
        await using var tikv = await _cluster.ConnectAsync(o => o with { ConnectTimeout = TimeSpan.FromSeconds(20) });
        var client = tikv.Raw;
        Assert.Equal(2, _cluster.PdRequests.Count);
    }

    [Fact]
    public async Task Connection_error_names_the_endpoints_that_did_not_respond()
    {
        _cluster.OnPd = (address, _, _) => throw new NodeUnreachableException(address, "connection refused");
        var e = await Assert.ThrowsAsync<ConnectionFailedException>(() =>
            _cluster.ConnectAsync(o => o with { ConnectTimeout = TimeSpan.FromMilliseconds(200) }, "localhost:2379")
        );
        Assert.Contains("no response from localhost:2379", e.Message);
        Assert.Contains("connection refused", e.Message);
        Assert.True(_cluster.IsDisposed);
    }

    [Fact]
    public async Task A_cluster_that_waits_for_stores_is_not_ready()
    {
        _cluster.OnPd = (_, request, _) =>
            Task.FromResult<IPdResponse?>(
                request is not ScanRegionsRequest
                    ? null
                    : new ScanRegionsResponse
                    {
                        Header = new ResponseHeader
                        {
                            ClusterId = FakeCluster.Id,
                            Error = new Protocol.Pdpb.Error
                            {
                                Type = ErrorType.NotBootstrapped,
                                Message = "1 of 3 initial stores have registered",
                            },
                        },
                    }
            );
        await using var tikv = await _cluster.ConnectAsync(callTimeout: Soon);
        var client = tikv.Raw;
        Assert.Contains(
            "1 of 3",
            (await Assert.ThrowsAsync<DeadlineExceededException>(() => client.GetAsync(K))).Message
        );
    }

    [Fact]
    public async Task Error_of_PD_reaches_the_caller()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Raw;
        _cluster.OnPd = (_, _, _) =>
            Task.FromResult<IPdResponse?>(
                new ScanRegionsResponse
                {
                    Header = new ResponseHeader
                    {
                        Error = new Protocol.Pdpb.Error { Type = ErrorType.Unknown, Message = "mismatch cluster id" },
                    },
                }
            );
        var refusal = await Assert.ThrowsAsync<ServerErrorException>(() => client.GetAsync(K));
        Assert.Contains("mismatch cluster id. The endpoints now belong to another cluster", refusal.Message);
    }

    [Fact]
    public async Task Known_regions_are_served_while_PD_is_unavailable()
    {
        await using var tikv = await _cluster.ConnectAsync(Impatient);
        var client = tikv.Raw;
        await client.PutAsync(K, "v".B());
        _cluster.OnPd = (address, _, _) => throw new NodeUnreachableException(address, "gone");
        _cluster.Lead(0, 2);
        Assert.Equal("v", (await client.GetAsync(K)).S());
    }

    [Fact]
    public async Task Dead_store_is_avoided_while_PD_is_down()
    {
        await using var tikv = await _cluster.ConnectAsync(Impatient);
        var client = tikv.Raw;
        await client.PutAsync(K, "v".B());
        _cluster.OnPd = (address, _, _) => throw new NodeUnreachableException(address, "gone");
        var elections = 4;
        _cluster.OnKv = (address, request, _, _) =>
            address == "n1:1"
                ? throw new NodeUnreachableException(address, "gone")
                : Task.FromResult(
                    elections-- > 0 ? FakeCluster.Failed(request, RegionErrors.NotLeader(1, null)) : null
                );
        _cluster.Lead(0, 3);
        Assert.Equal("v", (await client.GetAsync(K)).S());
    }

    [Fact]
    public async Task A_store_that_moved_is_found_at_its_new_address()
    {
        await using var tikv = await _cluster.ConnectAsync(Impatient);
        var client = tikv.Raw;
        await client.PutAsync(K, "v".B());
        _cluster.OnKv = (address, _, _, _) =>
            address == "n1:1"
                ? throw new NodeUnreachableException(address, "gone")
                : Task.FromResult<IRegionResponse?>(null);
        _cluster.Addresses = ["moved:9", "n2:2", "n3:3"];
        Assert.Equal("v", (await client.GetAsync(K)).S());
        Assert.Equal("moved:9", _cluster.KvRequests.Last().Address);
    }

    /// <summary>
    /// The request spent the time of an attempt in the client's own queue. That says nothing about the store.
    /// </summary>
    [Fact]
    public async Task Request_that_was_not_sent_in_time_does_not_mark_its_store_as_silent()
    {
        await using var tikv = await _cluster.ConnectAsync(Impatient);
        var client = tikv.Raw;
        var waits = 3;
        _cluster.OnKv = async (_, _, _, attempt) =>
        {
            if (waits-- > 0)
                await Task.Delay(Timeout.Infinite, attempt);
            return null;
        };
        // A compare-and-swap must not be repeated unless it is certain that the first one was never sent.
        Assert.True((await client.CompareAndSwapAsync(K, null, "v".B())).Swapped);
        Assert.Equal(["n1:1", "n1:1", "n1:1", "n1:1"], _cluster.KvRequests.Select(r => r.Address));
    }

    [Fact]
    public async Task Request_that_is_never_sent_fails_as_busy()
    {
        await using var tikv = await _cluster.ConnectAsync(Impatient, callTimeout: Soon);
        var client = tikv.Raw;
        _cluster.OnKv = async (_, _, _, attempt) =>
        {
            await Task.Delay(Timeout.Infinite, attempt);
            return null;
        };
        var e = await Assert.ThrowsAsync<ServerIsBusyException>(() => client.PutAsync(K, K));
        Assert.Contains("could not be sent to store 1", e.Message);
    }

    [Fact]
    public async Task Request_carries_the_timeout_of_its_attempt()
    {
        static TikvClientOptions Timeouts(TikvClientOptions o) =>
            o with
            {
                AttemptTimeout = TimeSpan.FromSeconds(3),
                SlowAttemptTimeout = TimeSpan.FromSeconds(7),
            };
        await using var tikv = await _cluster.ConnectAsync(Timeouts, callTimeout: TimeSpan.FromSeconds(60));
        var client = tikv.Raw;
        await client.PutAsync(K, K);
        await client.GetAsync(K);
        await foreach (var pair in client.ScanAsync(default, default))
            Assert.Equal("k", pair.Key.S());
        Assert.Equal([7_000, 3_000, 7_000], _cluster.KvRequests.Select(r => r.Request.Context.MaxExecutionDurationMs));
    }

    [Fact]
    public async Task Many_callers_load_a_region_once()
    {
        await using var tikv = await _cluster.ConnectAsync();
        var client = tikv.Raw;
        await Task.WhenAll(Enumerable.Range(0, 100).Select(i => client.PutAsync($"k{i}".B(), K)));
        Assert.Single(_cluster.PdRequests, r => r.Request is ScanRegionsRequest);
    }

    private static FakeCluster.KvHandler LoseWhen(Func<string, IRegionRequest, bool> condition) =>
        async (address, request, delivery, attempt) =>
        {
            if (!condition(address, request))
                return null;
            Assert.True(delivery.TryMarkSent());
            await Task.Delay(Timeout.Infinite, attempt);
            return null;
        };

    private static Protocol.Errorpb.Error ErrorWith(string field)
    {
        var error = new Protocol.Errorpb.Error { Message = $"test of {field}" };
        var descriptor = Protocol.Errorpb.Error.Descriptor.FindFieldByName(field);
        descriptor.Accessor.SetValue(error, Activator.CreateInstance(descriptor.MessageType.ClrType));
        return error;
    }
}
