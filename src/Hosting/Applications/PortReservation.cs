using System.Net;
using System.Net.Sockets;

namespace TiKvActors.Hosting.Applications;

/// <summary>
/// Reserves the ports of a test's node on 127.0.0.1. A node must know them before it listens, so it can't use port 0.
/// They are below the ephemeral range, so the operating system assigns them to no other socket. A UDP socket with the
/// first number keeps the tests of all processes from choosing them.
/// </summary>
internal sealed class PortReservation : IDisposable
{
    private const int FirstPort = 18_400;
    private const int PortsPerNode = 4;
    private const int Blocks = 400;

    private readonly Socket _claim = new(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);

    private PortReservation(int port) => Port = port;

    /// <summary>The port of the actor protocol.</summary>
    public int Port { get; }

    /// <summary>The client ports, in HOCON.</summary>
    public string ClientPorts => $"tikv.grpc {{ pd-port = {Port + 1}, port = {Port + 2}, status-port = {Port + 3} }}";

    /// <exception cref="IOException">No ports are free.</exception>
    public static PortReservation Acquire()
    {
        foreach (var block in Enumerable.Range(0, Blocks).Shuffle())
        {
            var reservation = new PortReservation(FirstPort + (block * PortsPerNode));
            if (reservation.TryClaim())
                return reservation;
            reservation.Dispose();
        }

        throw new IOException($"no ports are free between {FirstPort} and {FirstPort + (Blocks * PortsPerNode)}");
    }

    public void Dispose() => _claim.Dispose();

    private bool TryClaim()
    {
        try
        {
            _claim.Bind(new IPEndPoint(IPAddress.Loopback, Port));
            foreach (var port in Enumerable.Range(Port, PortsPerNode))
            {
                using var probe = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
                probe.Bind(new IPEndPoint(IPAddress.Loopback, port));
            }

            return true;
        }
        catch (SocketException e)
            when (e.SocketErrorCode is SocketError.AddressAlreadyInUse or SocketError.AccessDenied)
        {
            return false;
        }
    }
}
