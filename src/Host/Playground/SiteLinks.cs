using System.Net.Sockets;
using System.Text;
using Google.Protobuf;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Playground;

/// <summary>
/// The network between the sites of a playground. Nodes reach each other through relays, which delay data and can
/// partition a site. Clients connect to the nodes directly.
/// </summary>
internal sealed class SiteLinks(SiteLayout sites, int portOffset) : IAsyncDisposable
{
    /// <summary>
    /// The relays' ports follow those of the nodes. They are the same at each start, because the cluster remembers
    /// them.
    /// </summary>
    private const int PortDistance = 10;

    private readonly SimulatedNetwork _network = new(sites);
    private readonly List<StoreTcpProxy> _relays = [];
    private readonly Dictionary<string, NetworkPartition> _cuts = [];

    public IReadOnlyList<int> Ports { get; } =
    [.. Enumerable.Range(1, sites.Stores).Select(node => PlaygroundAddress.PortOf(node, portOffset) + PortDistance)];

    /// <exception cref="CommandException">A port is in use.</exception>
    public void Start()
    {
        foreach (var (index, port) in Ports.Index())
        {
            try
            {
                _relays.Add(new StoreTcpProxy(_network, index + 1, port - PortDistance, FindSenderAsync, port));
            }
            catch (SocketException e) when (PortInUseMessage.Describe(e, PlaygroundAddress.Host, port) is { } problem)
            {
                throw new CommandException(ExitCode.Failed, problem);
            }
        }
    }

    public void Cut(string site)
    {
        if (_cuts.TryAdd(site, sites.Isolate(site)))
            _network.Begin(_cuts[site]);
    }

    public void Heal(string site)
    {
        if (_cuts.Remove(site, out var cut))
            _network.End(cut);
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var relay in _relays)
            await relay.DisposeAsync();
    }

    /// <summary>
    /// Looks at Akka.Remote's handshake, which begins each connection and has the address of the sender.
    /// </summary>
    /// <returns>Null if the sender is no node of the playground.</returns>
    private async Task<NetworkEndpoint?> FindSenderAsync(Socket connection)
    {
        var handshake = new byte[1024];
        var length = await connection.ReceiveAsync(handshake, SocketFlags.Peek);
        return Ports
            .Index()
            .Where(port => handshake.AsSpan(0, length).IndexOf(Encode(port.Item)) >= 0)
            .Select(port => (NetworkEndpoint?)NetworkEndpoint.Store(port.Index + 1))
            .FirstOrDefault();
    }

    /// <summary>Returns the end of an address in protobuf: the host, and then the port as field 3.</summary>
    private static byte[] Encode(int port)
    {
        using var bytes = new MemoryStream();
        bytes.Write(Encoding.ASCII.GetBytes(PlaygroundAddress.Host));
        using (var fields = new CodedOutputStream(bytes))
        {
            fields.WriteTag(3, WireFormat.WireType.Varint);
            fields.WriteInt32(port);
        }

        return bytes.ToArray();
    }
}
