using System.Net;
using System.Net.Sockets;

namespace TiKvActors.ClusterSupport;

/// <summary>A <c>tkv playground</c> in a process of its own, on ports of its own.</summary>
internal sealed class PlaygroundProcess : TkvProcess
{
    private const int FirstActorPort = 2551;
    private const int FirstPdPort = 2379;
    private const int FirstManagementPort = 8558;

    /// <summary>
    /// The distance between the ports of two clusters. With it, no port of one cluster is a port of another kind in the
    /// other cluster.
    /// </summary>
    private const int Step = 30;

    /// <summary>
    /// The ports of the first store, from which those of the other stores follow: actor protocol, PD, store, status,
    /// management.
    /// </summary>
    private static readonly int[] _firstPorts = [FirstActorPort, FirstPdPort, 20160, 20180, FirstManagementPort];

    /// <summary>
    /// The offsets of this test project. Projects run at the same time, and a stopped node must find its ports free
    /// when it returns. So no two projects share an offset, and <c>tkv bench</c> uses those from 5,000. All ports are
    /// below those of Actors.Tests, and below the range from which the system chooses ports for outgoing connections.
    /// </summary>
    private static readonly (int First, int Count) _offsets = typeof(PlaygroundProcess).Assembly.GetName().Name switch
    {
        "Conformance" => (4_445, 18),
        "Faults" => (3_485, 32),
        _ => (1_085, 80),
    };

    /// <summary>
    /// Counts the offsets that were tried. It begins at the process id, so that two test runs seldom try the same
    /// offset.
    /// </summary>
    private static int _taken = Environment.ProcessId;

    private PlaygroundProcess(string arguments, int portOffset, IReadOnlyDictionary<string, string>? environment)
        : base($"playground --port-offset {portOffset} {arguments}", environment) => PortOffset = portOffset;

    public int PortOffset { get; }

    /// <summary>PD's address on the first store's node.</summary>
    public string Endpoint => $"127.0.0.1:{FirstPdPort + PortOffset}";

    /// <summary>PD's addresses on all three stores' nodes.</summary>
    public string Endpoints =>
        string.Join(',', Enumerable.Range(0, 3).Select(i => $"127.0.0.1:{FirstPdPort + PortOffset + i}"));

    /// <summary>The URL of the first node's management pages.</summary>
    public string Management => $"http://127.0.0.1:{FirstManagementPort + PortOffset}";

    /// <summary>The gRPC port of the first store.</summary>
    public int FirstStorePort => 20160 + PortOffset;

    /// <summary>The first node's address in the actor protocol.</summary>
    public string ActorAddress => $"127.0.0.1:{FirstActorPort + PortOffset}";

    /// <summary>Returns an offset with which all ports of three playground stores are free.</summary>
    public static int FreePortOffset()
    {
        for (var attempt = 0; attempt < _offsets.Count; attempt++)
        {
            var offset = _offsets.First + (Interlocked.Increment(ref _taken) % _offsets.Count * Step);
            try
            {
                foreach (var port in _firstPorts)
                {
                    for (var i = 0; i < 3; i++)
                    {
                        using var probe = new TcpListener(IPAddress.Loopback, port + offset + i);
                        probe.Start();
                    }
                }

                return offset;
            }
            catch (SocketException)
            {
                // A port is in use: try the next offset.
            }
        }

        throw new InvalidOperationException("all ports of this test project are in use");
    }

    /// <returns>The playground, once it serves clients.</returns>
    public static async Task<PlaygroundProcess> StartAsync(
        string arguments,
        int portOffset,
        IReadOnlyDictionary<string, string>? environment = null
    )
    {
        var playground = Launch(arguments, portOffset, environment);
        await playground.ReadyAsync();
        return playground;
    }

    /// <summary>Starts a playground, but doesn't wait until it serves clients. It may fail to start.</summary>
    /// <inheritdoc cref="StartAsync"/>
    public static PlaygroundProcess Launch(
        string arguments,
        int portOffset,
        IReadOnlyDictionary<string, string>? environment = null
    ) => new(arguments, portOffset, environment);
}
