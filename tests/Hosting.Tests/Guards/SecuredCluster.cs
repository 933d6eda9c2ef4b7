using System.CommandLine;
using Google.Protobuf;
using Grpc.Net.Client;
using TiKvActors.Client;
using TiKvActors.Host.Certificates;
using TiKvActors.Host.Commands;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Hosting.Tests.Guards;

/// <summary>
/// A playground with access control. The users shop and blog may write to the keyspaces of their names, reader may read
/// shop, monitor and admin have the grants of their names, and all others have none.
/// </summary>
public sealed class SecuredCluster : IAsyncLifetime
{
    private readonly TemporaryDirectory _directory = new();
    private readonly List<TikvClient> _clients = [];
    private readonly List<IDisposable> _connections = [];
    private string _arguments = "--stores 1";
    private IReadOnlyDictionary<string, string>? _environment;

    public TikvClient Admin => _clients[0];

    internal PlaygroundProcess Playground { get; private set; } = null!;

    public static async Task<SecuredCluster> StartAsync(
        string arguments,
        IReadOnlyDictionary<string, string>? environment = null
    )
    {
        var cluster = new SecuredCluster { _arguments = arguments, _environment = environment };
        await cluster.InitializeAsync();
        return cluster;
    }

    /// <summary>Returns a request key of the keyspace shop (1) or blog (2).</summary>
    public static ByteString Key(char mode, byte keyspace, string key = "") =>
        ByteString.CopyFrom([(byte)mode, 0, 0, keyspace, .. ByteString.CopyFromUtf8(key)]);

    /// <summary>Starts a cluster that has TLS, but no keyspaces or grants.</summary>
    public static async Task<SecuredCluster> StartEmptyAsync()
    {
        var cluster = new SecuredCluster();
        await cluster.StartPlaygroundAsync();
        return cluster;
    }

    public async ValueTask InitializeAsync()
    {
        await StartPlaygroundAsync();
        Client("admin");
        string[] commands =
        [
            "keyspace create shop",
            "keyspace create blog",
            "user grant admin admin",
            "user grant shop write shop",
            "user grant blog write blog",
            "user grant reader read shop",
            "user grant monitor monitor",
            "access enable",
        ];
        foreach (var command in commands)
            await RunAsync("admin", 0, $"ctl {command}");
        await Eventually.TrueAsync(
            async () =>
                (await Admin.Admin.Regions.ListAsync()).Count(r => r is { Keyspace.Id.Value: 1 or 2, Leader: not null })
                == 4,
            "the keyspaces have regions of their own"
        );
    }

    public string FileOf(params string[] path) => Path.Combine([_directory.Path, .. path]);

    public TikvClient Client(string user, string? keyspace = null)
    {
        _clients.Add(
            new TikvClient(Playground.Endpoints, new TikvClientOptions { Keyspace = keyspace, Tls = TlsOf(user) })
        );
        return _clients[^1];
    }

    public TikvTlsOptions TlsOf(string user)
    {
        var folder = new CertificateDirectory(FileOf("certs"));
        if (!folder.Has(user))
            folder.Issue(user, [], TimeSpan.FromDays(365));
        return new TikvTlsOptions
        {
            CaFile = folder.CertificateFile(CertificateDirectory.Ca),
            CertificateFile = folder.CertificateFile(user),
            KeyFile = folder.KeyFile(user),
        };
    }

    public GrpcChannel Channel(string user, int port) =>
        Keep(
            GrpcChannel.ForAddress(
                UrlOf(port),
                new GrpcChannelOptions { HttpHandler = Handler(user), DisposeHttpClient = true }
            )
        );

    public HttpClient Http(string user, int port) => Keep(new HttpClient(Handler(user)) { BaseAddress = UrlOf(port) });

    /// <summary>Returns the context for the region of a request key.</summary>
    public async Task<Context> ContextAsync(ByteString key)
    {
        var found = (await Admin.Admin.Regions.ListAsync()).Single(info =>
            KeyRanges.Contains(info.Region, RegionKeys.FromTxnKey(key))
        );
        return new Context
        {
            ApiVersion = APIVersion.V2,
            RegionId = found.Region.Id,
            RegionEpoch = found.Region.RegionEpoch,
            Peer = found.Leader,
        };
    }

    /// <summary>Runs a command as a user, checks its exit status, and returns all that it has printed.</summary>
    public async Task<string> RunAsync(string user, int exitCode, string command)
    {
        using var output = new StringWriter();
        var tls = TlsOf(user);
        string[] connection =
        [
            "--endpoint",
            Playground.Endpoints,
            "--cacert",
            tls.CaFile!,
            "--cert",
            tls.CertificateFile!,
            "--key",
            tls.KeyFile!,
        ];
        var actual = await Tkv.RunAsync(
            [.. command.Split(' '), .. connection],
            new InvocationConfiguration { Output = output, Error = output }
        );
        Assert.True(actual == exitCode, $"{command}: exit status {actual}: {output}");
        return output.ToString();
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var client in _clients)
            await client.DisposeAsync();
        _connections.ForEach(connection => connection.Dispose());
        await Playground.DisposeAsync();
        _directory.Dispose();
    }

    private async Task StartPlaygroundAsync() =>
        Playground = await PlaygroundProcess.StartAsync(
            $"--tls --data \"{_directory.Path}\" --set tikv.management.data=write {_arguments}",
            environment: _environment
        );

    private Uri UrlOf(int port) => new($"https://127.0.0.1:{port + Playground.PortOffset}");

    private SocketsHttpHandler Handler(string user) =>
        new() { ConnectCallback = TlsOf(user).ForHttp(), UseProxy = false };

    private T Keep<T>(T connection)
        where T : IDisposable
    {
        _connections.Add(connection);
        return connection;
    }
}

[CollectionDefinition(nameof(SecuredCluster))]
public sealed class SecuredClusterCollection : ICollectionFixture<SecuredCluster>;
