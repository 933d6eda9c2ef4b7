using System.Net;
using System.Net.Sockets;

namespace TiKvActors.Benchmarks.Comparison;

internal static class FreePorts
{
    /// <summary>Returns distinct ports of the loopback interface on which nothing listens.</summary>
    public static List<int> Find(int count)
    {
        var probes = Enumerable.Range(0, count).Select(_ => new TcpListener(IPAddress.Loopback, 0)).ToList();
        probes.ForEach(p => p.Start());
        var ports = probes.ConvertAll(p => ((IPEndPoint)p.LocalEndpoint).Port);
        probes.ForEach(p => p.Dispose());
        return ports;
    }
}
