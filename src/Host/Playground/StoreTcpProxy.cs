using System.Net;
using System.Net.Sockets;

namespace TiKvActors.Host.Playground;

/// <summary>
/// Relays all connections to one port of a store. While the network between the two ends is partitioned, it holds the
/// data back by not reading it. So the sender's buffers fill, as they do when a cable is pulled, and everything arrives
/// once the partition heals.
/// </summary>
internal sealed class StoreTcpProxy : IAsyncDisposable
{
    private const int BufferBytes = 64 * 1024;

    private readonly SimulatedNetwork _network;
    private readonly NetworkEndpoint _store;
    private readonly IPEndPoint _target;
    private readonly Func<Socket, Task<NetworkEndpoint?>> _ownerOf;
    private readonly TcpListener _listener;
    private readonly CancellationTokenSource _stop = new();
    private readonly CancellationToken _stopped;
    private readonly Lock _gate = new();
    private readonly HashSet<Connection> _connections = [];
    private readonly Task _accepting;

    /// <param name="ownerOf">Returns the party that opened a connection.</param>
    /// <param name="port">0: any free one.</param>
    public StoreTcpProxy(
        SimulatedNetwork network,
        int store,
        int targetPort,
        Func<Socket, Task<NetworkEndpoint?>> ownerOf,
        int port = 0
    )
    {
        _network = network;
        _stopped = _stop.Token;
        _store = NetworkEndpoint.Store(store);
        _target = new IPEndPoint(IPAddress.Loopback, targetPort);
        _ownerOf = ownerOf;
        _listener = new TcpListener(IPAddress.Loopback, port);
        _listener.Start();
        Port = ((IPEndPoint)_listener.LocalEndpoint).Port;
        network.CutBegun += OnCut;
        _accepting = Task.Run(AcceptAsync);
    }

    public int Port { get; }

    public async ValueTask DisposeAsync()
    {
        _network.CutBegun -= OnCut;
        await _stop.CancelAsync();
        _listener.Dispose();
        await _accepting;
        foreach (var connection in Connections())
            connection.Reset();
        _stop.Dispose();
    }

    private Connection[] Connections()
    {
        lock (_gate)
            return [.. _connections];
    }

    private void OnCut(NetworkPartition cut)
    {
        if (!cut.Resets)
            return;
        foreach (var connection in Connections())
            if (connection.Client is { } client && (cut.Holds(client, _store) || cut.Holds(_store, client)))
                connection.Reset();
    }

    private async Task AcceptAsync()
    {
        try
        {
            while (true)
                _ = ServeAsync(await _listener.AcceptSocketAsync(_stopped));
        }
        catch (Exception e)
            when (_stopped.IsCancellationRequested
                && e is OperationCanceledException or SocketException or InvalidOperationException
            )
        {
            // The relay is being disposed, and the listener has stopped.
        }
    }

    private async Task ServeAsync(Socket accepted)
    {
        using var connection = new Connection(accepted);
        lock (_gate)
            _connections.Add(connection);
        try
        {
            var client = connection.Client = await _ownerOf(accepted);
            if (client is { } known && _network.Refuses(known, _store))
                return;
            await _network.ReachesAsync(client, _store, _stopped);
            await connection.Upstream.ConnectAsync(_target, _stopped);
            await Task.WhenAll(
                PumpAsync(connection.Downstream, connection.Upstream, client, _store),
                PumpAsync(connection.Upstream, connection.Downstream, _store, client)
            );
        }
        catch (Exception e) when (e is SocketException or ObjectDisposedException or OperationCanceledException)
        {
            // The store doesn't listen, or the connection was reset. The reset below tells the other end.
        }
        finally
        {
            lock (_gate)
                _connections.Remove(connection);
            connection.Reset();
        }
    }

    /// <summary>
    /// Copies data until the sender closes its side, and forwards the close. During a partition, the close is delayed
    /// like the data.
    /// </summary>
    private async Task PumpAsync(Socket from, Socket to, NetworkEndpoint? sender, NetworkEndpoint? receiver)
    {
        var buffer = new byte[BufferBytes];
        DelayedSocketWriter? line = null;
        try
        {
            while (true)
            {
                await _network.ReachesAsync(sender, receiver, _stopped);
                var count = await ReceiveAsync(from, buffer);
                await _network.ReachesAsync(sender, receiver, _stopped);
                if (count == 0)
                    break;
                // Nothing is read meanwhile, so later messages wait behind this data, and the sender's buffers fill.
                await Task.Delay(_network.Transmit(sender, receiver, count), _stopped);
                if (_network.NextDelay(sender, receiver) is { } delay)
                {
                    await (line ??= new DelayedSocketWriter(to)).AddAsync(buffer[..count], delay);
                    continue;
                }

                for (var sent = 0; sent < count; )
                    sent += await to.SendAsync(buffer.AsMemory(sent, count - sent));
            }
        }
        finally
        {
            await (line?.CloseAsync() ?? Task.CompletedTask);
        }

        to.Shutdown(SocketShutdown.Send);
    }

    /// <returns>0 if the connection has ended, in whatever way.</returns>
    private static async Task<int> ReceiveAsync(Socket from, byte[] buffer)
    {
        try
        {
            return await from.ReceiveAsync(buffer);
        }
        catch (SocketException)
        {
            return 0;
        }
    }

    private sealed class Connection(Socket downstream) : IDisposable
    {
        public Socket Downstream { get; } = Prepare(downstream);

        public Socket Upstream { get; } =
            Prepare(new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp));

        public NetworkEndpoint? Client { get; set; }

        public void Reset()
        {
            Downstream.Close(0);
            Upstream.Close(0);
        }

        public void Dispose() => Reset();

        private static Socket Prepare(Socket socket)
        {
            socket.NoDelay = true;
            return socket;
        }
    }
}
