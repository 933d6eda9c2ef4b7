using System.Net;
using System.Net.Sockets;
using System.Text;
using Akka.Configuration;
using Google.Protobuf;

namespace TiKvActors.Conformance;

/// <summary>
/// Tests connections that begin with unusual or invalid bytes, end without notice, or don't read responses, and both
/// versions of HTTP on one port.
/// </summary>
[Collection(AloneCollection.Name)]
public sealed class ConnectionTests : IAsyncLifetime
{
    private static readonly byte[] _preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"u8.ToArray();
    private static readonly byte[] _noSettings = [0, 0, 0, 4, 0, 0, 0, 0, 0];

    /// <summary>
    /// Shorter than Kestrel's own shutdown timeout: after 30 s Kestrel would cut the remaining connections.
    /// </summary>
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);

    private TestServer _server = null!;

    public async ValueTask InitializeAsync() => _server = await TestServer.StartAsync();

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Fact]
    public async Task Both_versions_of_HTTP_are_served_on_the_port()
    {
        // Each version sends two requests on one connection.
        foreach (var (version, page) in new[] { ("1.1", "page by HTTP/1.1\n"), ("2.0", "page by HTTP/2\n") })
        {
            using var http = NewHttp(version);
            Assert.Equal(page, await http.GetStringAsync("/page"));
            Assert.Equal(page, await http.GetStringAsync("/page"));
        }
    }

    /// <summary>
    /// The actor protocol accepts a host name, too, and by default a node uses one host setting for both.
    /// </summary>
    [Fact]
    public async Task Port_can_be_bound_by_host_name()
    {
        await using var server = await TestServer.StartAsync(settings => settings with { Host = Dns.GetHostName() });
        Assert.NotEqual(0, server.Port);
    }

    [Theory]
    [InlineData("nobody.invalid", 0, "test.host = nobody.invalid")]
    [InlineData("127.0.0.1", 70_160, "port 70160 is not between 0 and 65535")]
    public async Task Invalid_host_or_port_is_named(string host, int port, string expected)
    {
        var refusal = await Assert.ThrowsAsync<ConfigurationException>(() =>
            TestServer.StartAsync(settings => settings with { Host = host, Port = port })
        );
        Assert.Contains(expected, refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task HTTP_version_is_detected_however_the_first_bytes_are_split()
    {
        for (var cut = 1; cut < _preface.Length; cut += 4)
        {
            using var http2 = await ConnectAsync();
            await http2.SendAsync(_preface.AsMemory(0, cut));
            await http2.SendAsync(_preface.AsMemory(cut));
            await http2.SendAsync(_noSettings);
            // The server responds with its own settings, a frame of type 4 on stream 0.
            var header = await ReceiveAsync(http2, 9);
            Assert.Equal([4, 0, 0, 0, 0, 0], header[3..]);
        }

        using var http1 = await ConnectAsync();
        foreach (var octet in "PRIX /page HTTP/1.1\r\nHost: x\r\n\r\n"u8.ToArray())
            await http1.SendAsync(new[] { octet });
        Assert.StartsWith("HTTP/1.1 405", Encoding.ASCII.GetString(await ReceiveAsync(http1, 12)));
    }

    /// <summary>gRPC's C core sends this reset if a call is cancelled before its headers have left.</summary>
    [Fact]
    public async Task Connection_survives_the_reset_of_a_stream_that_was_never_opened()
    {
        const byte Ping = 6;
        const byte GoAway = 7;
        byte[] cancelStream1 = [0, 0, 4, 3, 0, 0, 0, 0, 1, 0, 0, 0, 8];
        byte[] ping = [0, 0, 8, Ping, 0, 0, 0, 0, 0, .. "12345678"u8];
        using var http2 = await ConnectAsync();
        await http2.SendAsync((byte[])[.. _preface, .. _noSettings, .. cancelStream1, .. ping]);

        byte[] header;
        do
        {
            header = await ReceiveAsync(http2, 9);
            await ReceiveAsync(http2, header[2]);
        } while (header[3] is not (Ping or GoAway));
        Assert.Equal(Ping, header[3]);
    }

    [Fact]
    public async Task Invalid_bytes_are_refused_and_abandoned_connections_are_closed()
    {
        using (var garbage = await ConnectAsync())
        {
            // Send the beginning of a TLS handshake to a port without TLS.
            await garbage.SendAsync(
                new byte[] { 0x16, 0x03, 0x01, 0x02, 0x00, 0x01, 0x00, 0x01, 0xfc, 0x03, 0x03, 0x0d, 0x0a }
            );
            Assert.StartsWith("HTTP/1.1 400", Encoding.ASCII.GetString(await ReceiveAsync(garbage, 12)));
        }

        using (var afterPreface = await ConnectAsync())
        {
            await afterPreface.SendAsync((byte[])[.. _preface, .. Enumerable.Repeat((byte)0xee, 100)]);
            // The server sends its settings, and GOAWAY (type 7).
            var all = await ReceiveToEndAsync(afterPreface);
            Assert.Contains(Frames(all), type => type == 7);
        }

        (await ConnectAsync()).Dispose();
        using (var part = await ConnectAsync())
            await part.SendAsync(_preface.AsMemory(0, 10));
        await Eventually.TrueAsync(
            () => _server.Connections == 0,
            () => $"{_server.Connections} connections are left over"
        );
    }

    [Fact]
    public async Task Disconnected_clients_leave_no_calls_behind()
    {
        using var client = new Http2Client(_server.Port);
        var calls = new List<Task<HttpResponseMessage>>();
        foreach (var method in new[] { "Unary", "ServerStream", "ClientStream", "Bidirectional" })
        {
            for (var i = 0; i < 25; i++)
                calls.Add(client.SendAsync(Http2Client.Request(method, Waiting())));
        }

        await Eventually.TrueAsync(
            () => _server.Echo.Begun == calls.Count,
            () => $"{_server.Echo.Begun} calls have begun"
        );
        client.Vanish();
        foreach (var call in calls)
            await Assert.ThrowsAnyAsync<HttpRequestException>(() => call);
        await NothingIsLeftAsync();
        Assert.Empty(_server.Reports);

        // The server calls a unary handler only after it has received the whole request.
        static HttpContent Waiting() => new ByteArrayContent(Http2Client.Frame(new EchoRequest { Waits = true }));
    }

    [Fact]
    public async Task Thousands_of_cancelled_calls_leave_nothing_behind()
    {
        const int Calls = 10_000;
        using var client = new Http2Client(_server.Port);
        using var cancellation = new CancellationTokenSource();
        var waits = Http2Client.Frame(new EchoRequest { Waits = true });
        var calls = Enumerable
            .Range(0, Calls)
            .Select(_ =>
                client.SendAsync(Http2Client.Request("Bidirectional", new OpenContent(waits)), cancellation.Token)
            )
            .ToList();
        await Eventually.TrueAsync(
            () => _server.Echo.Running == Calls,
            () => $"{_server.Echo.Running} calls are in progress"
        );
        await cancellation.CancelAsync();
        foreach (var call in calls)
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() => call);
        await Eventually.TrueAsync(
            () => _server.Echo.Running == 0,
            () => $"{_server.Echo.Running} calls are left over"
        );
        Assert.Equal((0, ""), await client.CallAsync("Unary", Http2Client.Frame(new EchoRequest())));
        Assert.Empty(_server.Reports);
    }

    [Fact]
    public async Task An_idle_connection_costs_less_than_a_hundred_kilobytes()
    {
        const int Connections = 1000;
        var sockets = new List<Socket>();
        try
        {
            // The first connections allocate memory that later ones share, so it isn't counted.
            await ConnectAllAsync(100);
            var before = GC.GetTotalMemory(forceFullCollection: true);
            await ConnectAllAsync(Connections);
            Assert.InRange((GC.GetTotalMemory(forceFullCollection: true) - before) / Connections, 0, 100_000);
        }
        finally
        {
            foreach (var socket in sockets)
                socket.Dispose();
        }

        async Task ConnectAllAsync(int count)
        {
            for (var i = 0; i < count; i++)
            {
                var socket = await ConnectAsync();
                sockets.Add(socket);
                await socket.SendAsync((byte[])[.. _preface, .. _noSettings]);
                await ReceiveAsync(socket, 9);
            }
        }
    }

    [Fact]
    public async Task Client_that_does_not_read_blocks_only_its_own_stream()
    {
        using var client = new Http2Client(_server.Port);
        var endless = new EchoRequest { Payload = ByteString.CopyFrom(new byte[100_000]), Answers = -1 };
        using (
            var response = await client.SendAsync(
                Http2Client.Request("ServerStream", new ByteArrayContent(Http2Client.Frame(endless)))
            )
        )
        {
            await Eventually.TrueAsync(
                () => _server.Echo.Waiting > TimeSpan.FromSeconds(1),
                "the stream does not stop"
            );
            var written = _server.Echo.Written;
            // The client's flow-control windows and the buffers between both sides limit what the server can write.
            Assert.InRange(written, 0, 32 << 20);
            Assert.Equal((0, ""), await client.CallAsync("Unary", Http2Client.Frame(new EchoRequest())));

            await using var stream = await response.Content.ReadAsStreamAsync();
            var buffer = new byte[1 << 16];
            while (_server.Echo.Written < 2 * written + (1 << 20))
                Assert.NotEqual(0, await stream.ReadAsync(buffer));
        }

        await Eventually.TrueAsync(() => _server.Echo.Running == 0, "the stream continues without its client");
        Assert.Empty(_server.Reports);
    }

    [Fact]
    public async Task A_server_that_stops_ends_streams_and_lets_calls_finish()
    {
        using var client = new Http2Client(_server.Port);
        using var open = new OpenContent(Http2Client.Frame(new EchoRequest()));
        using var stream = await client.SendAsync(Http2Client.Request("Bidirectional", open));
        using var idle = NewHttp("1.1");
        await idle.GetStringAsync("/page");
        using var silent = await ConnectAsync();
        var call = client.CallAsync(
            "Unary",
            Http2Client.Frame(new EchoRequest { Waits = true }),
            ("grpc-timeout", "1S")
        );
        await Eventually.TrueAsync(() => _server.Echo.Running == 2, "the calls have not begun");
        var stopped = _server.DisposeAsync().AsTask();
        await stream.Content.ReadAsByteArrayAsync();
        Assert.Equal((14, "the server is stopping"), Http2Client.StatusOf(stream));
        Assert.Equal((4, "Deadline Exceeded"), await call);
        await stopped.WaitAsync(_timeout);
    }

    [Fact]
    public async Task Server_that_stops_does_not_wait_for_a_call_that_never_ends()
    {
        using var client = new Http2Client(_server.Port);
        var call = client.CallAsync("Unary", Http2Client.Frame(new EchoRequest { Waits = true }));
        await Eventually.TrueAsync(() => _server.Echo.Running == 1, "the call has not begun");
        await _server.DisposeAsync().AsTask().WaitAsync(_timeout);
        await Assert.ThrowsAsync<HttpRequestException>(() => call);
        await NothingIsLeftAsync();
    }

    private async Task NothingIsLeftAsync()
    {
        await Eventually.TrueAsync(
            () => _server.Echo.Running == 0,
            () => $"{_server.Echo.Running} calls are left over"
        );
        await Eventually.TrueAsync(
            () => _server.Connections == 0,
            () => $"{_server.Connections} connections are left over"
        );
    }

    private HttpClient NewHttp(string version) =>
        new()
        {
            BaseAddress = new Uri($"http://127.0.0.1:{_server.Port}"),
            DefaultRequestVersion = new Version(version),
            DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };

    private async Task<Socket> ConnectAsync()
    {
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        await socket.ConnectAsync("127.0.0.1", _server.Port);
        return socket;
    }

    private static async Task<byte[]> ReceiveAsync(Socket socket, int bytes)
    {
        var buffer = new byte[bytes];
        for (var received = 0; received < bytes; )
        {
            var more = await socket.ReceiveAsync(buffer.AsMemory(received));
            Assert.NotEqual(0, more);
            received += more;
        }

        return buffer;
    }

    private static async Task<byte[]> ReceiveToEndAsync(Socket socket)
    {
        var all = new MemoryStream();
        var buffer = new byte[4096];
        try
        {
            while (true)
            {
                var received = await socket.ReceiveAsync(buffer);
                if (received == 0)
                    break;
                all.Write(buffer, 0, received);
            }
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.ConnectionReset)
        {
            // The server closed the connection before it had read everything.
        }

        return all.ToArray();
    }

    /// <returns>The types of the HTTP/2 frames.</returns>
    private static IEnumerable<byte> Frames(byte[] bytes)
    {
        for (var at = 0; at + 9 <= bytes.Length; at += 9 + ((bytes[at] << 16) | (bytes[at + 1] << 8) | bytes[at + 2]))
            yield return bytes[at + 3];
    }
}
