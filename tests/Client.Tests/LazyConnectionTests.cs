using TiKvActors.Client.Transport;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keyspacepb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Client.Tests;

/// <summary>Tests clients that connect at their first call.</summary>
public sealed class LazyConnectionTests
{
    private static readonly Dictionary<string, Func<TikvClient, Task>> _firstCalls = new()
    {
        ["get"] = c => c.Raw.GetAsync("k"),
        ["put"] = c => c.Raw.PutAsync("k", "v"),
        ["delete"] = c => c.Raw.DeleteAsync("k"),
        ["swap"] = c => c.Raw.CompareAndSwapAsync("k", null, "v"),
        ["ttl"] = c => c.Raw.GetTtlAsync("k"),
        ["batch get"] = c => c.Raw.BatchGetAsync(["k"]),
        ["batch put"] = c => c.Raw.BatchPutAsync([new("k", "v")]),
        ["batch delete"] = c => c.Raw.BatchDeleteAsync(["k"]),
        ["scan"] = c => c.Raw.ScanPrefixAsync("k").CountAsync().AsTask(),
        ["delete range"] = c => c.Raw.DeletePrefixAsync("k"),
        ["checksum"] = c => c.Raw.ChecksumAsync("a", "b"),
        ["run"] = c => c.Transactions.RunAsync(t => t.PutAsync("k", "v")),
        ["begin"] = c => c.Transactions.BeginAsync(),
        ["snapshot"] = c => c.Transactions.SnapshotAsync(),
        ["snapshot get"] = c => c.Transactions.GetAsync("k"),
        ["snapshot batch get"] = c => c.Transactions.BatchGetAsync(["k"]),
        ["snapshot scan"] = c => c.Transactions.ScanPrefixAsync("k").CountAsync().AsTask(),
        ["region start"] = c => c.Transactions.FindRegionStartAsync("k"),
        ["stores"] = c => c.Admin.Stores.ListAsync(),
        ["regions"] = c => c.Admin.Regions.ListAsync(),
        ["timestamp"] = c => c.Admin.GetTimestampAsync(),
    };

    private readonly FakeCluster _cluster = new();

    public static TheoryData<string> FirstCalls => [.. _firstCalls.Keys];

    private int Identifications => _cluster.PdRequests.Count(r => r.Request is GetClusterIdentityRequest);

    [Theory]
    [MemberData(nameof(FirstCalls))]
    public async Task Any_call_may_be_the_first(string call)
    {
        await using var client = _cluster.NewClient(new TikvClientOptions());
        Assert.Empty(_cluster.PdRequests);
        await _firstCalls[call](client);
        Assert.Equal(1, Identifications);
    }

    [Fact]
    public async Task Client_works_as_soon_as_the_cluster_is_up()
    {
        _cluster.OnPd = (address, _, _) => throw new NodeUnreachableException(address, "Connection refused");
        await using var client = _cluster.NewClient(new TikvClientOptions());
        Assert.Contains(
            "refused",
            (await Assert.ThrowsAsync<ConnectionFailedException>(() => client.Raw.PutAsync("k", "v"))).Message
        );
        _cluster.OnPd = null;
        await client.Raw.PutAsync("k", "v");
    }

    [Fact]
    public async Task Callers_share_an_attempt_that_outlasts_the_one_who_began_it()
    {
        var response = new TaskCompletionSource<IPdResponse?>();
        _cluster.OnPd = (_, _, _) => response.Task;
        await using var client = _cluster.NewClient(new TikvClientOptions());
        using var first = new CancellationTokenSource();
        var cancelled = client.Raw.GetAsync("k", first.Token);
        var patient = client.Raw.GetAsync("k");
        await first.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => cancelled);
        response.SetResult(null);
        Assert.Null(await patient);
        Assert.Equal(1, Identifications);
    }

    [Fact]
    public async Task First_call_ends_within_the_call_timeout()
    {
        _cluster.OnPd = (_, _, attempt) => new TaskCompletionSource<IPdResponse?>().Task.WaitAsync(attempt);
        await using var client = _cluster.NewClient(
            new TikvClientOptions
            {
                CallTimeout = TimeSpan.FromMilliseconds(50),
                ConnectTimeout = TimeSpan.FromHours(1),
            }
        );
        await Assert.ThrowsAsync<ConnectionFailedException>(() => client.Raw.GetAsync("k"));
    }

    [Fact]
    public async Task Closed_client_does_not_connect()
    {
        var client = _cluster.NewClient(new TikvClientOptions());
        client.Dispose();
        await client.DisposeAsync();
        await Assert.ThrowsAsync<ObjectDisposedException>(() => client.Raw.GetAsync("k"));
        Assert.Empty(_cluster.PdRequests);
    }

    [Theory]
    [InlineData("shop")]
    [InlineData("7")]
    public async Task Keyspace_is_chosen_by_name_or_id(string keyspace)
    {
        HasKeyspace(KeyspaceState.Enabled);
        _cluster.OnKv = (_, _, _, _) => Task.FromResult<IRegionResponse?>(new RawPutResponse());
        await using var client = _cluster.NewClient(new TikvClientOptions { Keyspace = keyspace });
        await client.Raw.PutAsync("k", "v");
        Assert.Equal("r\0\0\u0007k", ((RawPutRequest)Assert.Single(_cluster.KvRequests).Request).Key.ToStringUtf8());
    }

    [Theory]
    [InlineData("shop", APIVersion.V2, "Disabled")]
    [InlineData("absent", APIVersion.V2, "has it been created?")]
    [InlineData("7", APIVersion.V2, "Disabled")]
    [InlineData("999", APIVersion.V2, "has it been created?")]
    [InlineData("2", APIVersion.V2, "ambiguous")]
    [InlineData("7", APIVersion.V1, "has no keyspaces")]
    public async Task Keyspace_that_cannot_be_used_is_an_error(string keyspace, APIVersion mode, string expected)
    {
        HasKeyspace(KeyspaceState.Disabled);
        await using var client = new FakeCluster(mode) { OnPd = _cluster.OnPd }.NewClient(
            new TikvClientOptions { Keyspace = keyspace }
        );
        Assert.Contains(
            expected,
            (await Assert.ThrowsAsync<InvalidRequestException>(() => client.Raw.PutAsync("k", "v"))).Message
        );
    }

    private void HasKeyspace(KeyspaceState state) =>
        _cluster.OnPd = (_, request, _) =>
            Task.FromResult<IPdResponse?>(
                request switch
                {
                    LoadKeyspaceRequest { Name: "shop" or "2" } => new LoadKeyspaceResponse
                    {
                        Header = new(),
                        Keyspace = new() { Id = 7, State = state },
                    },
                    GetAllKeyspacesRequest => new GetAllKeyspacesResponse
                    {
                        Header = new(),
                        Keyspaces =
                        {
                            new KeyspaceMeta { Id = 7, State = state },
                        },
                    },
                    LoadKeyspaceRequest => new LoadKeyspaceResponse
                    {
                        Header = new() { Error = new() { Type = ErrorType.EntryNotFound } },
                    },
                    _ => null,
                }
            );
}
