using System.IO.Compression;
using Google.Protobuf;

namespace TiKvActors.Conformance;

/// <summary>
/// Sends invalid requests. Each must get a status and use no more memory than its bytes, and the next request must be
/// served.
/// </summary>
[Collection(AloneCollection.Name)]
public sealed class HostileRequestTests : IAsyncLifetime
{
    private const int MaxReceiveBytes = 1 << 20;

    private static readonly byte[] _hello = Http2Client.Frame(
        new EchoRequest { Payload = ByteString.CopyFromUtf8("hello") }
    );

    private TestServer _server = null!;
    private Http2Client _client = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await TestServer.StartAsync(s => s with { MaxReceiveBytes = MaxReceiveBytes });
        _client = new Http2Client(_server.Port);
    }

    public async ValueTask DisposeAsync()
    {
        _client.Dispose();
        await _server.DisposeAsync();
    }

    [Fact]
    public async Task Message_that_claims_two_gigabytes_allocates_only_what_arrives()
    {
        await using var unlimited = await TestServer.StartAsync();
        using var client = new Http2Client(unlimited.Port);
        var before = GC.GetTotalAllocatedBytes(precise: true);
        using var content = new OpenContent(Http2Client.Frame(0, (uint)Array.MaxLength, new byte[1000]));
        using var timeout = new CancellationTokenSource(TimeSpan.FromMilliseconds(300));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
            client.SendAsync(Http2Client.Request("Unary", content), timeout.Token)
        );
        Assert.InRange(GC.GetTotalAllocatedBytes(precise: true) - before, 0, 64 << 20);
        using var refused = new OpenContent(Http2Client.Frame(0, int.MaxValue, []));
        Assert.Equal(8, (await client.CallAsync("Unary", refused)).Status);
    }

    [Fact]
    public async Task Compressed_message_is_limited_by_its_uncompressed_size()
    {
        var fits = Gzip(new EchoRequest { Payload = ByteString.CopyFrom(new byte[MaxReceiveBytes - 100]) });
        var tooLarge = Gzip(new EchoRequest { Payload = ByteString.CopyFrom(new byte[100 * MaxReceiveBytes]) });
        Assert.Equal((0, ""), await SendAsync(fits));
        Assert.Equal(8, (await SendAsync(tooLarge)).Status);
        Assert.Equal(13, (await SendAsync([1, 2, 3])).Status);
        Assert.Empty(_server.Reports);

        Task<(int Status, string Message)> SendAsync(byte[] bytes) =>
            _client.CallAsync(
                "ClientStream",
                Http2Client.Frame(1, (uint)bytes.Length, bytes),
                ("grpc-encoding", "gzip")
            );
    }

    [Fact]
    public async Task Random_bytes_disturb_no_other_call()
    {
        var random = new Random(5);
        for (var i = 0; i < 300; i++)
        {
            var body = new byte[random.Next(64)];
            random.NextBytes(body);
            // Most requests get a valid header, so that the server also parses the message.
            if (body.Length > 5 && random.Next(4) > 0)
            {
                byte[] header = [(byte)random.Next(2), 0, 0, 0, (byte)random.Next(body.Length)];
                header.CopyTo(body, 0);
            }
            var method = random.GetItems(["Unary", "ServerStream", "ClientStream", "Bidirectional"], 1)[0];
            // The request has a timeout, because a random message may ask the service to wait forever.
            await _client.CallAsync(method, body, ("grpc-encoding", "gzip"), ("grpc-timeout", "1S"));
        }

        Assert.Equal((0, ""), await _client.CallAsync("Unary", _hello));
        await Eventually.TrueAsync(() => _server.Echo.Running == 0, "a handler is left over");
    }

    [Fact]
    public async Task A_handler_that_throws_is_reported()
    {
        var fails = Http2Client.Frame(new EchoRequest { Fails = true });
        Assert.Equal(2, (await _client.CallAsync("Unary", fails)).Status);
        Assert.EndsWith(": it was told to fail", Assert.Single(_server.Reports), StringComparison.Ordinal);
    }

    private static byte[] Gzip(EchoRequest request)
    {
        var bytes = new MemoryStream();
        using (var gzip = new GZipStream(bytes, CompressionLevel.Fastest))
            request.WriteTo(gzip);
        return bytes.ToArray();
    }
}
