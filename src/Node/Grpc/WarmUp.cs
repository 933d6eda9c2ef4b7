using System.Net.Sockets;
using Grpc.Core;
using Grpc.Net.Client;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Node.Grpc;

/// <summary>
/// Makes the calls with which clients begin, before clients are served. The first calls of a process take longer,
/// because their code is compiled then, and some clients give up after 200 ms. Nothing is written.
/// </summary>
internal static class WarmUp
{
    /// <summary>
    /// The timeout of each call. A node that is too busy to answer itself in this time should not wait any longer.
    /// </summary>
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(1);
    private static readonly Lock _gate = new();
    private static Task? _warmUp;

    /// <param name="mode">The cluster's API mode.</param>
    /// <param name="report">Called if the warm-up fails: the first calls of clients are slower then.</param>
    public static Task OnceAsync(
        IReadOnlyCollection<GrpcService> services,
        APIVersion mode,
        Action<string, Exception?> report
    )
    {
        if (!Socket.OSSupportsUnixDomainSockets)
            return Task.CompletedTask;
        lock (_gate)
            return _warmUp ??= RunAsync(services, mode, report, _timeout);
    }

    /// <param name="timeout">The timeout of each call.</param>
    /// <inheritdoc cref="OnceAsync"/>
    internal static async Task RunAsync(
        IReadOnlyCollection<GrpcService> services,
        APIVersion mode,
        Action<string, Exception?> report,
        TimeSpan timeout
    )
    {
        DirectoryInfo? directory = null;
        try
        {
            // Only the user of this process can enter this directory, and so reach the socket.
            directory = Directory.CreateTempSubdirectory("tkv-");
            var path = Path.Combine(directory.FullName, "warm-up");
            var server = await GrpcServer
                .StartAsync(
                    new GrpcSettings(path, 0),
                    services,
                    _ => Task.FromResult(true),
                    endpoints: null,
                    report,
                    path,
                    path
                )
                .ConfigureAwait(false);
            await using (server.ConfigureAwait(false))
            {
                using var channel = Connect(path);
                await CallAllAsync(channel, mode, timeout).ConfigureAwait(false);
            }
        }
        // The temporary directory may be missing or read-only, or its path too long for a socket.
        catch (Exception e)
            when (e
                    is IOException
                        or UnauthorizedAccessException
                        or ArgumentOutOfRangeException
                        or SocketException
                        or HttpRequestException
            )
        {
            report("warm-up failed, so the first calls of clients may be slow", e);
        }
        finally
        {
            directory?.Delete(recursive: true);
        }
    }

    private static GrpcChannel Connect(string socketPath) =>
        GrpcChannel.ForAddress(
            "http://warm-up",
            new GrpcChannelOptions
            {
                DisposeHttpClient = true,
                HttpHandler = new SocketsHttpHandler
                {
                    UseProxy = false,
                    ConnectCallback = async (_, cancellation) =>
                    {
                        var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
                        await socket
                            .ConnectAsync(new UnixDomainSocketEndPoint(socketPath), cancellation)
                            .ConfigureAwait(false);
                        return new NetworkStream(socket, ownsSocket: true);
                    },
                },
            }
        );

    private static async Task CallAllAsync(GrpcChannel channel, APIVersion mode, TimeSpan timeout)
    {
        var pd = new PD.PDClient(channel);
        var store = new Tikv.TikvClient(channel);
        var members = await AnswerAsync(o => pd.GetMembersAsync(new GetMembersRequest(), o).ResponseAsync)
            .ConfigureAwait(false);
        var header = new RequestHeader { ClusterId = members?.Header?.ClusterId ?? 0 };
        await AnswerAsync(o => FirstAsync(pd.Tso(o), new TsoRequest { Header = header, Count = 1 }))
            .ConfigureAwait(false);
        await AnswerAsync(o => FirstAsync(pd.QueryRegion(o), new QueryRegionRequest { Header = header }))
            .ConfigureAwait(false);
        var found = await AnswerAsync(o => pd.GetRegionAsync(new GetRegionRequest { Header = header }, o).ResponseAsync)
            .ConfigureAwait(false);
        var ask = new GetStoreRequest { Header = header, StoreId = found?.Leader?.StoreId ?? 0 };
        await AnswerAsync(o => pd.GetStoreAsync(ask, o).ResponseAsync).ConfigureAwait(false);

        var key = new RawKeySpace(mode, KeyspaceId.Default).ToRequestKey("tkv"u8);
        var get = new RawGetRequest
        {
            Context = new Context { ApiVersion = mode, Sender = RequestSender.Node },
            Key = key,
        };
        // This region doesn't exist, so the write is refused. A write that succeeded would decide whether a new cluster
        // of API mode v1 has raw or transactional keys.
        var nowhere = new Context
        {
            ApiVersion = mode,
            RegionId = ulong.MaxValue,
            RegionEpoch = new RegionEpoch(),
            Peer = found?.Leader,
        };
        nowhere.Sender = RequestSender.Node;
        var put = new RawPutRequest
        {
            Context = nowhere,
            Key = key,
            Value = key,
        };
        await AnswerAsync(o => store.RawGetAsync(get, o).ResponseAsync).ConfigureAwait(false);
        await AnswerAsync(o => store.RawPutAsync(put, o).ResponseAsync).ConfigureAwait(false);
        var batch = new BatchCommandsRequest
        {
            Requests =
            {
                new BatchCommandsRequest.Types.Request { RawGet = get },
                new BatchCommandsRequest.Types.Request { RawPut = put },
            },
            RequestIds = { 1, 2 },
        };
        await AnswerAsync(o => FirstAsync(store.BatchCommands(o), batch)).ConfigureAwait(false);

        // Returns null if the call was refused or not answered in time.
        async Task<T?> AnswerAsync<T>(Func<CallOptions, Task<T>> call)
            where T : class
        {
            try
            {
                return await call(new CallOptions(deadline: DateTime.UtcNow + timeout)).ConfigureAwait(false);
            }
            catch (RpcException)
            {
                return null;
            }
        }
    }

    private static async Task<TResponse> FirstAsync<TRequest, TResponse>(
        AsyncDuplexStreamingCall<TRequest, TResponse> call,
        TRequest request
    )
        where TResponse : class
    {
        using (call)
        {
            await call.RequestStream.WriteAsync(request).ConfigureAwait(false);
            await call.RequestStream.CompleteAsync().ConfigureAwait(false);
            return await call.ResponseStream.MoveNext(default).ConfigureAwait(false)
                ? call.ResponseStream.Current
                : null!;
        }
    }
}
