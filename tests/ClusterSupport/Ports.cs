using System.Net;
using System.Net.Sockets;

namespace TiKvActors.ClusterSupport;

/// <summary>
/// Gives each cluster its own ports. Test projects run concurrently, and a stopped node must find its ports free when
/// it returns. So all ports are below the range from which the system chooses ports for outgoing connections.
/// </summary>
internal static class Ports
{
    public const int Node = 2551;
    public const int Pd = 2379;
    public const int Store = 20160;
    public const int Status = 20180;
    public const int Management = 8558;

    // The offsets end below 5,000, where those of tools/Stress begin. With this step, no port of one cluster is a port
    // of another kind in another cluster.
    private const int FirstOffset = 1_085;
    private const int Offsets = 130;
    private const int Step = 30;
    private const int MaxClaims = 16;

    private static readonly int[] _kinds = [Node, Pd, Store, Status, Management];

    /// <summary>A process claims its latest offsets by holding a UDP port for each. Others skip them.</summary>
    private static readonly Queue<UdpClient> _claims = [];

    private static int _attempts = Random.Shared.Next(Offsets);

    /// <summary>Returns an offset at which all ports of three nodes are free.</summary>
    public static int FreeOffset()
    {
        lock (_claims)
        {
            if (_claims.Count == MaxClaims)
                _claims.Dequeue().Dispose();
            for (var i = 0; i < Offsets; i++)
            {
                _attempts++;
                var offset = FirstOffset + (_attempts % Offsets * Step);
                if (TryClaim(offset))
                    return offset;
            }
        }

        throw new InvalidOperationException("all ports for tests are in use");
    }

    /// <summary>Returns the addresses at which three nodes serve TiKV's clients.</summary>
    public static (string[] Pds, string[] Stores, string[] Statuses) At(int offset)
    {
        return (Addresses(Pd), Addresses(Store), Addresses(Status));

        string[] Addresses(int kind) => [.. Enumerable.Range(kind + offset, 3).Select(port => $"127.0.0.1:{port}")];
    }

    private static bool TryClaim(int offset)
    {
        UdpClient? claim = null;
        try
        {
            // The claim comes first, because a probe could take the port from a node that is just starting.
            claim = new UdpClient(new IPEndPoint(IPAddress.Loopback, Store + offset));
            foreach (var port in _kinds.SelectMany(kind => Enumerable.Range(kind + offset, 3)))
            {
                using var probe = new TcpListener(IPAddress.Loopback, port);
                probe.Start();
            }

            _claims.Enqueue(claim);
            return true;
        }
        catch (SocketException)
        {
            claim?.Dispose();
            return false;
        }
    }
}
