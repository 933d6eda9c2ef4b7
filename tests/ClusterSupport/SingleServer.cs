using System.Net;
using Grpc.Net.Client;
using TiKvActors.Client;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using Xunit.Abstractions;

namespace TiKvActors.ClusterSupport;

/// <summary>A cluster of one <c>tkv server</c> in API mode v1, with its management port.</summary>
internal sealed class SingleServer(ITestOutputHelper print) : IAsyncDisposable
{
    private readonly TemporaryDirectory _directory = new();
    private readonly int _portOffset = PlaygroundProcess.FreePortOffset();
    private readonly HttpClient _http = new() { Timeout = TimeSpan.FromSeconds(10) };
    private TkvProcess? _process;

    public TkvProcess Process => _process ?? throw new InvalidOperationException("the server was not started");

    public int NodePort => 2551 + _portOffset;

    public int PdPort => 2379 + _portOffset;

    public int StorePort => 20160 + _portOffset;

    public int StatusPort => 20180 + _portOffset;

    public int ManagementPort => 8558 + _portOffset;

    /// <summary>Starts the server, or starts it again after it has ended.</summary>
    /// <inheritdoc cref="TkvProcess(string, IReadOnlyDictionary{string, string}, string)"/>
    public async Task StartAsync(
        string arguments = "",
        Dictionary<string, string>? environment = null,
        string? within = null
    )
    {
        await EndAsync();
        _process = new TkvProcess(
            $"server --api v1 --port-offset {_portOffset} --data \"{_directory.File("data")}\" {arguments}",
            environment,
            within
        );
        await _process.ReadyAsync();
    }

    public Task<TikvClient> ConnectAsync(TikvClientOptions? options = null) =>
        TikvClient.ConnectAsync($"127.0.0.1:{PdPort}", options);

    public static GrpcChannel ChannelTo(int port) =>
        GrpcChannel.ForAddress($"http://127.0.0.1:{port}", new GrpcChannelOptions { MaxReceiveMessageSize = null });

    /// <summary>Returns the context of requests to the first region.</summary>
    public async Task<Context> ContextAsync()
    {
        using var channel = ChannelTo(PdPort);
        var pd = new PD.PDClient(channel);
        var header = new RequestHeader
        {
            ClusterId = (await pd.GetMembersAsync(new GetMembersRequest())).Header.ClusterId,
        };
        var found = await pd.GetRegionAsync(new GetRegionRequest { Header = header });
        return new Context
        {
            RegionId = found.Region.Id,
            RegionEpoch = found.Region.RegionEpoch,
            Peer = found.Leader,
        };
    }

    /// <summary>Requests a management page. Successive calls share a connection.</summary>
    /// <returns>No status if the server does not answer.</returns>
    public async Task<(HttpStatusCode? Status, string Text)> GetAsync(string page)
    {
        try
        {
            using var response = await _http.GetAsync($"http://127.0.0.1:{ManagementPort}{page}");
            return (response.StatusCode, await response.Content.ReadAsStringAsync());
        }
        catch (Exception e) when (e is HttpRequestException or TaskCanceledException)
        {
            return (null, e.Message);
        }
    }

    public async ValueTask DisposeAsync()
    {
        await EndAsync();
        _http.Dispose();
        _directory.Dispose();
    }

    private async Task EndAsync()
    {
        if (_process is null)
            return;
        await _process.DisposeAsync();
        print.WriteLine(string.Join('\n', _process.Output.Split('\n').TakeLast(80)));
        _process = null;
    }
}
