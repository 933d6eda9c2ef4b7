using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Google.Protobuf;
using Grpc.Net.Client;
using TiKvActors.Protocol.Coprocessorpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Conformance.Tidb;

/// <summary>Relays connections to a store, and notes the coprocessor requests of SQL sessions in them.</summary>
internal sealed class Wiretap : IDisposable
{
    private readonly TcpListener _listener;
    private readonly GrpcChannel _store;
    private ConcurrentQueue<Request> _seen = [];

    public Wiretap(int port, int storePort)
    {
        _listener = new TcpListener(IPAddress.Loopback, port);
        _store = GrpcChannel.ForAddress($"http://127.0.0.1:{storePort}");
        _listener.Start();
        _ = Task.Run(async () =>
        {
            while (true)
                _ = RelayAsync(await _listener.AcceptTcpClientAsync(), storePort);
        });
    }

    /// <summary>Returns the requests since the last call.</summary>
    public List<Request> Take() => [.. Interlocked.Exchange(ref _seen, [])];

    /// <summary>Retries a request, and reads the pairs in its ranges.</summary>
    /// <returns>Null if its region has changed.</returns>
    public async Task<RecordedRequest?> RecordAsync(string sql, Request request)
    {
        var store = new Tikv.TikvClient(_store);
        var pairs = new List<KvPair>();
        foreach (var range in request.Ranges)
        {
            var scan = new ScanRequest
            {
                StartKey = range.Start,
                EndKey = range.End,
                Version = request.StartTs,
                Limit = 1000,
            };
            scan.Context = request.Context;
            pairs.AddRange((await store.KvScanAsync(scan)).Pairs);
        }

        return await store.CoprocessorAsync(request) is { RegionError: null } response
            ? new(
                sql,
                request.Data.ToByteArray(),
                [.. pairs.Select(pair => pair.ToByteArray())],
                RecordedRequest.Normalize(response.Data)
            )
            : null;
    }

    public void Dispose()
    {
        _listener.Dispose();
        _store.Dispose();
    }

    private async Task RelayAsync(TcpClient client, int storePort)
    {
        using var _ = client;
        using var store = new TcpClient("127.0.0.1", storePort) { NoDelay = client.NoDelay = true };
        await Task.WhenAny(
            store.GetStream().CopyToAsync(client.GetStream()),
            ListenAsync(client.GetStream(), store.GetStream())
        );
    }

    /// <summary>
    /// Passes HTTP/2 on frame by frame. A small gRPC message is one frame, and larger ones are not noted.
    /// </summary>
    private async Task ListenAsync(Stream client, Stream store)
    {
        const int PrefaceBytes = 24,
            FrameHeaderBytes = 9,
            MessageHeaderBytes = 5;
        await using var input = new BufferedStream(client, 1 << 16);
        await store.WriteAsync(await ReadAsync(PrefaceBytes));
        while (true)
        {
            var header = await ReadAsync(FrameHeaderBytes);
            var body = await ReadAsync(BinaryPrimitives.ReadInt32BigEndian(header) >> 8);
            if (header[3] == 0 && body.Length > MessageHeaderBytes && body.AsSpan().IndexOf("external_"u8) >= 0)
                Note(body.AsSpan(MessageHeaderBytes));
            await store.WriteAsync((byte[])[.. header, .. body]);
        }

        async Task<byte[]> ReadAsync(int length)
        {
            var bytes = new byte[length];
            await input.ReadExactlyAsync(bytes);
            return bytes;
        }
    }

    private void Note(ReadOnlySpan<byte> message)
    {
        try
        {
            foreach (
                var request in BatchCommandsRequest
                    .Parser.ParseFrom(message)
                    .Requests.Select(r => r.Coprocessor)
                    .OfType<Request>()
            )
            {
                if (request.Context.ToByteArray().AsSpan().IndexOf("external_"u8) >= 0)
                    _seen.Enqueue(request);
            }
        }
        catch (InvalidProtocolBufferException)
        {
            // The message belongs to another call, or has several frames.
        }
    }
}
