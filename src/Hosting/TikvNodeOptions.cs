using System.Globalization;
using System.Text;
using Akka.Configuration;
using TiKvActors.Actors;
using TiKvActors.Grpc;
using TiKvActors.Hosting.Sessions;
using TiKvActors.Protocol;

namespace TiKvActors.Hosting;

/// <summary>
/// The options of a node. All other settings are HOCON: set them in <see cref="TikvNodeOptions.Config"/>. The file for the node's roles (in
/// hocon/) and the reference.conf files have the defaults.
/// </summary>
public sealed record TikvNodeOptions
{
    private const int MaxInitialStores = 3;

    /// <summary>The node's <see cref="TikvRoles"/>: pd and store together, only one of them, or client.</summary>
    public IReadOnlyCollection<string> Roles { get; init; } = [TikvRoles.Pd, TikvRoles.Store];

    /// <summary>The directory of the node's data. Required except for clients. It is created if it doesn't exist.</summary>
    public string? DataDirectory { get; init; }

    /// <summary>
    /// The name or address under which other nodes and clients reach this node, and on which it listens. An IPv6 address needs no brackets.
    /// <see cref="TikvService"/> waits until a name resolves to an address of this machine.
    /// </summary>
    public string Host { get; init; } = "127.0.0.1";

    /// <summary>
    /// The port of the actor protocol, which nodes use among themselves. 0: any free port; allowed only for the role client.
    /// </summary>
    public int Port { get; init; } = 2551;

    /// <summary>The port that other nodes connect to, if it differs from <see cref="Port"/>, for example behind a port mapping.</summary>
    public int? PublicPort { get; init; }

    /// <summary>
    /// The PD nodes as <c>id@host:port</c>, the same list on all nodes (<c>tikv.meta.members</c>). If it is empty, the list in
    /// <see cref="Config"/> applies. If there is none either, a node with the role pd is the only PD node, with id 1.
    /// </summary>
    public IReadOnlyList<string> Members { get; init; } = [];

    /// <summary>The API mode of the cluster: v2, v1 or v1ttl. Null: the mode of the existing cluster, or v2 for a new one.</summary>
    public string? ApiMode { get; init; }

    /// <summary>
    /// The number of stores with which a new cluster starts. Each of them gets a replica of the first region. Null: the number of PD nodes,
    /// but at most three.
    /// </summary>
    public int? InitialStores { get; init; }

    /// <summary>
    /// Whether the node opens ports for clients. Null: as <c>tikv.grpc.enabled</c> says, which is on by default.
    /// </summary>
    public bool? ServesClients { get; init; }

    /// <summary>
    /// A number that is added to the ports for clients (<c>tikv.grpc</c>), so that nodes on one machine have different ports. If
    /// <see cref="Port"/> is 0, the node also chooses free ports for clients, unless <see cref="Config"/> sets them.
    /// </summary>
    public int ClientPortOffset { get; init; }

    /// <summary>
    /// The name or address that clients use to reach this node, if it differs from <see cref="Host"/> (<c>tikv.grpc.advertised-host</c>).
    /// </summary>
    public string? AdvertisedHost { get; init; }

    /// <summary>
    /// Further settings, or null. They override the defaults. The other properties of this class override them.
    /// </summary>
    public Config? Config { get; init; }

    /// <summary>Returns the complete configuration of the node's actor system.</summary>
    /// <exception cref="ArgumentException">The combination of roles is not allowed.</exception>
    public Config ToConfig()
    {
        var role = ConfigurationFactory.FromResource($"TiKvActors.Hosting.{TikvRoles.FileOf(Roles)}", typeof(TikvNodeOptions).Assembly);
        var given = Config is null ? role : Config.WithFallback(role);
        return ConfigurationFactory.ParseString(ToHocon(given)).WithFallback(given)
            .WithFallback(SessionSettings.Reference).WithFallback(GrpcNodeSettings.Reference).WithFallback(TikvSettings.Reference());
    }

    private string ToHocon(Config given)
    {
        var text = new StringBuilder();
        void Set(string key, string value) => text.Append(key).Append(" = ").Append(value).Append('\n');

        Set("akka.remote.dot-netty.tcp.hostname", Quote(Host));
        Set("akka.remote.dot-netty.tcp.port", Number(Port));
        if (PublicPort is { } publicPort)
            Set("akka.remote.dot-netty.tcp.public-port", Number(publicPort));
        // TikvHost terminates the actor system itself, and the process ends after that.
        Set("akka.coordinated-shutdown { exit-clr", "off, run-by-clr-shutdown-hook = off }");
        var members = MembersOf(given);
        if (members.Count > 0)
            Set("tikv.meta.members", $"[{string.Join(", ", members.Select(Quote))}]");
        if (DataDirectory is not null)
            Set("tikv.data-directory", Quote(DataDirectory));
        // Every node of a cluster knows where PD runs, so the node's own address will do.
        if (DataDirectory is not null)
            Set("tikv.pd.endpoint", Quote(Address));
        if (ApiMode is not null)
            Set("tikv.pd.api-version", ApiMode);
        if (InitialStores is { } stores)
            Set("tikv.pd.initial-stores", Number(stores));
        else if (!given.HasPath("tikv.pd.initial-stores"))
            Set("tikv.pd.initial-stores", Number(Math.Clamp(members.Count, 1, MaxInitialStores)));
        if (ServesClients is { } servesClients)
            Set("tikv.grpc.enabled", servesClients ? "on" : "off");
        foreach (var key in new[] { "tikv.grpc.port", "tikv.grpc.pd-port", "tikv.grpc.status-port" })
            Set(key, Number(ClientPort(given, key)));
        if (AdvertisedHost is not null)
            Set("tikv.grpc.advertised-host", Quote(AdvertisedHost));
        foreach (var key in new[] { "tikv.grpc.advertised-port", "tikv.grpc.advertised-pd-port", "tikv.grpc.advertised-status-port" })
        {
            if (given.GetInt(key, 0) is var port and > 0)
                Set(key, Number(port + ClientPortOffset));
        }

        return text.ToString();
    }

    private int ClientPort(Config given, string key) =>
        Port == 0 && !given.HasPath(key) ? 0 : given.WithFallback(GrpcNodeSettings.Reference).GetInt(key) + ClientPortOffset;

    private string Address => NetworkAddress.Join(Host, PublicPort ?? Port);

    private IReadOnlyList<string> MembersOf(Config given)
    {
        if (Members.Count > 0)
            return Members;
        if (given.HasPath("tikv.meta.members") && given.GetStringList("tikv.meta.members") is { Count: > 0 } configured)
            return [.. configured];
        return Roles.Contains(TikvRoles.Pd) ? [$"1@{Address}"] : [];
    }

    private static string Number(int number) => number.ToString(CultureInfo.InvariantCulture);

    private static string Quote(string text) =>
        $"\"{text.Replace("\\", "\\\\", StringComparison.Ordinal).Replace("\"", "\\\"", StringComparison.Ordinal)}\"";
}
