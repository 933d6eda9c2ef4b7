using System.Net;
using System.Net.Sockets;
using TiKvActors.Host.Playground;
using TiKvActors.Stress.Check;

namespace TiKvActors.Stress.Tests;

/// <summary>
/// Tests the relays in front of the stores of <c>tkv stress check</c>. This process is both the client and the store.
/// </summary>
public sealed class StoreTcpProxyTests : IAsyncDisposable
{
    private static readonly NetworkEndpoint _client = NetworkEndpoint.Client(1),
        _store = NetworkEndpoint.Store(1);

    private readonly SimulatedNetwork _network = new();
    private readonly TcpListener _target = new(IPAddress.Loopback, 0);
    private readonly StoreTcpProxy _relay;

    public StoreTcpProxyTests()
    {
        _target.Start();
        _relay = new StoreTcpProxy(_network, 1, ((IPEndPoint)_target.LocalEndpoint).Port, OwnerOf);
    }

    [Fact]
    public async Task Bytes_sent_during_a_one_way_cut_arrive_after_it()
    {
        var (dialling, accepted) = await ConnectAsync();
        var cut = new NetworkPartition((from, to) => from == _client && to == _store, Resets: false);
        _network.Begin(cut);
        await dialling.SendAsync(new byte[] { 1 });
        await accepted.SendAsync(new byte[] { 2 });
        Assert.Equal(2, await ReadAsync(dialling));
        // Without the cut, the first byte would be here by now: the byte that was sent later in the other direction has
        // arrived.
        Assert.Equal(0, accepted.Available);
        _network.End(cut);
        Assert.Equal(1, await ReadAsync(accepted));
    }

    [Fact]
    public async Task Connection_stays_cut_until_all_overlapping_cuts_have_ended()
    {
        var (dialling, accepted) = await ConnectAsync();
        var cuts = Enumerable
            .Range(0, 2)
            .Select(_ => new NetworkPartition((from, to) => to == _store, Resets: false))
            .ToArray();
        foreach (var cut in cuts)
            _network.Begin(cut);
        _network.End(cuts[0]);
        await dialling.SendAsync(new byte[] { 1 });
        await accepted.SendAsync(new byte[] { 2 });
        Assert.Equal(2, await ReadAsync(dialling));
        Assert.Equal(0, accepted.Available);
        _network.End(cuts[1]);
        Assert.Equal(1, await ReadAsync(accepted));
    }

    [Fact]
    public async Task A_cut_with_resets_ends_connections_and_refuses_new_ones()
    {
        var (dialling, accepted) = await ConnectAsync();
        var cut = new NetworkPartition((from, to) => from == _store && to == _client, Resets: true);
        _network.Begin(cut);
        Assert.Equal(-1, await ReadAsync(dialling));
        Assert.Equal(-1, await ReadAsync(accepted));
        Assert.Equal(-1, await DialAndReadAsync());
        _network.End(cut);
        var (again, there) = await ConnectAsync();
        await again.SendAsync(new byte[] { 3 });
        Assert.Equal(3, await ReadAsync(there));
    }

    [Fact]
    public async Task Close_of_a_connection_is_forwarded_after_its_last_bytes()
    {
        var (dialling, accepted) = await ConnectAsync();
        var cut = new NetworkPartition((from, to) => to == _client, Resets: false);
        _network.Begin(cut);
        await accepted.SendAsync(new byte[] { 5 });
        accepted.Close();
        await dialling.SendAsync(new byte[] { 6 });
        Assert.Equal(0, dialling.Available);
        _network.End(cut);
        Assert.Equal(5, await ReadAsync(dialling));
        Assert.Equal(-1, await ReadAsync(dialling));
    }

    [Fact]
    public async Task Relay_closes_the_connection_when_its_store_is_down()
    {
        _target.Stop();
        Assert.Equal(-1, await DialAndReadAsync());
    }

    public async ValueTask DisposeAsync()
    {
        await _relay.DisposeAsync();
        _target.Dispose();
    }

    /// <summary>
    /// Returns the client, because only the client opens connections in these tests. Both ends of each connection
    /// belong to this process.
    /// </summary>
    private Task<NetworkEndpoint?> OwnerOf(Socket accepted)
    {
        if (SocketOwners.Problem is null)
            Assert.Equal(Environment.ProcessId, SocketOwners.Find(accepted, [Environment.ProcessId]));
        return Task.FromResult<NetworkEndpoint?>(_client);
    }

    private async Task<(Socket Dialling, Socket Accepted)> ConnectAsync()
    {
        var accepting = _target.AcceptSocketAsync();
        return (await DialAsync(), await accepting);
    }

    private async Task<Socket> DialAsync()
    {
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync(IPAddress.Loopback, _relay.Port);
        return socket;
    }

    /// <returns>
    /// The byte that was received; -1 if the connection has ended, perhaps even while it was being opened.
    /// </returns>
    private async Task<int> DialAndReadAsync()
    {
        try
        {
            using var socket = await DialAsync();
            return await ReadAsync(socket);
        }
        catch (SocketException)
        {
            return -1;
        }
    }

    /// <returns>The byte that was received; -1 if the connection has ended.</returns>
    private static async Task<int> ReadAsync(Socket socket)
    {
        var buffer = new byte[1];
        try
        {
            return await socket.ReceiveAsync(buffer) == 0 ? -1 : buffer[0];
        }
        catch (SocketException)
        {
            return -1;
        }
    }
}
