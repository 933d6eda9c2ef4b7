using System.Net;
using System.Net.Sockets;

namespace TiKvActors.Client.Tests.Transport;

/// <summary>
/// Tests clients of a gRPC server: how they connect, and what happens to their calls when the server stops and returns.
/// </summary>
public sealed class GrpcClientTests : IAsyncLifetime
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);
    private static readonly ReadOnlyMemory<byte> K = "k".B();

    private GrpcServer _node = null!;
    private FakeCluster _cluster = null!;

    public async ValueTask InitializeAsync()
    {
        _node = await GrpcServer.StartAsync(() => _cluster);
        _cluster = new FakeCluster { Addresses = [_node.Address, "127.0.0.1:1", "127.0.0.1:2"] };
    }

    public async ValueTask DisposeAsync() => await _node.DisposeAsync();

    [Fact]
    public async Task Every_kind_of_call_works_over_gRPC()
    {
        await using var tikv = await TikvClient.ConnectAsync(_node.Address);
        var client = tikv.Raw;
        await client.PutAsync(K, "v".B());
        Assert.Equal("v", (await client.GetAsync(K)).S());
        Assert.True((await client.CompareAndSwapAsync(K, "v".B(), "w".B())).Swapped);
        Assert.Equal(new RawTtl(null), await client.GetTtlAsync(K));
        await client.BatchPutAsync([new("a".B(), "1".B()), new("b".B(), "2".B())]);
        Assert.Equal(
            "abk",
            string.Concat(await client.ScanAsync(default, default).Select(p => p.Key.S()).ToListAsync())
        );
        Assert.Equal(3ul, (await client.ChecksumAsync(default, default)).TotalKeys);
        var admin = tikv.Admin;
        Assert.Single(await admin.Regions.ListAsync());
    }

    [Fact]
    public async Task The_largest_entry_can_be_written_and_read()
    {
        await using var tikv = await TikvClient.ConnectAsync(_node.Address);
        var client = tikv.Raw;
        var value = new byte[8 * 1024 * 1024 - 1];
        new Random(1).NextBytes(value);
        await client.PutAsync(K, value);
        Assert.True((await client.GetAsync(K)).AsSpan().SequenceEqual(value));
    }

    [Fact]
    public async Task Many_calls_at_once_share_batches()
    {
        await using var tikv = await TikvClient.ConnectAsync(_node.Address);
        var client = tikv.Raw;
        await Task.WhenAll(Enumerable.Range(0, 2000).Select(i => client.PutAsync($"k{i:0000}".B(), "v".B())))
            .WaitAsync(_timeout);
        Assert.Equal(2000, await client.ScanAsync(default, default).CountAsync());
    }

    [Fact]
    public async Task Connecting_to_a_closed_port_fails_immediately_with_the_reason()
    {
        using var unused = new TcpListener(IPAddress.Loopback, 0);
        unused.Start();
        var port = ((IPEndPoint)unused.LocalEndpoint).Port;
        unused.Stop();
        var patient = new TikvClientOptions
        {
            ConnectTimeout = TimeSpan.FromHours(1),
            CallTimeout = TimeSpan.FromHours(1),
        };
        var e = await Assert.ThrowsAsync<ConnectionFailedException>(() =>
            TikvClient.ConnectAsync($"127.0.0.1:{port}", patient).WaitAsync(_timeout)
        );
        Assert.Contains($"no response from 127.0.0.1:{port}", e.Message);
    }

    [Fact]
    public async Task Port_of_another_protocol_is_refused_with_a_hint_at_the_PD_port()
    {
        using var actors = new TcpListener(IPAddress.Loopback, 0);
        actors.Start();
        var port = ((IPEndPoint)actors.LocalEndpoint).Port;
        // Akka remoting, too, closes a connection when it receives data that is not one of its frames.
        _ = Task.Run(async () =>
        {
            while (true)
                (await actors.AcceptSocketAsync()).Dispose();
        });
        var e = await Assert.ThrowsAsync<ConnectionFailedException>(() =>
            TikvClient.ConnectAsync($"127.0.0.1:{port}", new TikvClientOptions { ConnectTimeout = _timeout })
        );
        Assert.True(e.Message.Contains($"127.0.0.1:{port} does not speak gRPC", StringComparison.Ordinal), e.Message);
        Assert.Contains("use the node's PD port (usually 2379)", e.Message);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task The_end_of_a_node_is_noticed_long_before_the_attempt_times_out()
    {
        var options = new TikvClientOptions
        {
            AttemptTimeout = TimeSpan.FromSeconds(60),
            SlowAttemptTimeout = TimeSpan.FromSeconds(60),
            SilenceTimeout = TimeSpan.FromSeconds(60),
            CallTimeout = TimeSpan.FromSeconds(3),
        };
        await using var tikv = await TikvClient.ConnectAsync(_node.Address, options);
        var client = tikv.Raw;
        await client.PutAsync(K, "v".B());
        var arrived = new CountdownEvent(3);
        _cluster.OnKv = async (_, _, delivery, _) =>
        {
            delivery.TryMarkSent();
            arrived.Signal();
            await Task.Delay(Timeout.Infinite);
            return null;
        };
        var get = client.GetAsync(K);
        var put = client.PutAsync(K, K);
        var swap = client.CompareAndSwapAsync(K, null, K);
        await Task.Run(() => arrived.Wait(_timeout));
        await _node.KillAsync();
        await Assert.ThrowsAsync<UndeterminedException>(() => swap.WaitAsync(_timeout));
        await Assert.ThrowsAsync<UndeterminedException>(() => put.WaitAsync(_timeout));
        await Assert.ThrowsAsync<DeadlineExceededException>(() => get.WaitAsync(_timeout));
    }

    [Fact]
    public async Task Compare_and_swap_that_finds_no_connection_is_retried()
    {
        _cluster.Lead(0, 2);
        // Use long timeouts: if an attempt timed out before the refused connection is reported, the outcome would be
        // undetermined.
        var options = new TikvClientOptions
        {
            AttemptTimeout = TimeSpan.FromSeconds(60),
            SilenceTimeout = TimeSpan.FromSeconds(60),
            CallTimeout = TimeSpan.FromSeconds(60),
        };
        await using var tikv = await TikvClient.ConnectAsync(_node.Address, options);
        var client = tikv.Raw;
        var swap = client.CompareAndSwapAsync(K, null, K);
        // Wait for three requests to the running node. Between two of them, the client has tried the two nodes that do
        // not run.
        await Task.Run(() => SpinWait.SpinUntil(() => swap.IsCompleted || _cluster.KvRequests.Count >= 3, _timeout));
        Assert.False(swap.IsCompleted, swap.Exception?.Message);
        Assert.InRange(_cluster.KvRequests.Count, 3, int.MaxValue);
        _cluster.Lead(0, 1);
        Assert.True((await swap.WaitAsync(_timeout)).Swapped);
    }

    [Fact]
    public async Task A_node_that_returns_is_used_again()
    {
        await using var tikv = await TikvClient.ConnectAsync(_node.Address);
        var client = tikv.Raw;
        await client.PutAsync(K, "v".B());
        var port = int.Parse(_node.Address.Split(':')[1]);
        await _node.KillAsync();
        var get = client.GetAsync(K);
        _node = await GrpcServer.StartAsync(() => _cluster, port);
        Assert.Equal("v", (await get.WaitAsync(_timeout)).S());
    }
}
