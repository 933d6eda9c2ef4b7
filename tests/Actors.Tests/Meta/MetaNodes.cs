using System.Collections;
using TiKvActors.Actors.Tests.Cluster;

namespace TiKvActors.Actors.Tests.Meta;

/// <summary>
/// Nodes with real remoting, and with directories that survive a restart. The first three (or as many as a test says)
/// are the initial members of a meta group, with ids from 1 on; more can be added. They don't run PD unless a test
/// enables it.
/// </summary>
internal sealed class MetaNodes : IReadOnlyList<TestNode>, IAsyncDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("meta-nodes-").FullName;
    private readonly List<TestNode> _nodes;
    private readonly IReadOnlyList<string> _members;
    private readonly string _config;

    /// <param name="config">The configuration of each node, in addition to the list of members.</param>
    /// <param name="members">The number of members in the first configuration.</param>
    public MetaNodes(string config = "", int members = 3)
    {
        var ports = TestCluster.FreePorts(members);
        _config = config;
        _members = [.. ports.Select((port, i) => $"{i + 1}@127.0.0.1:{port}")];
        Config = $"{List(_members)}\n{config}";
        _nodes =
        [
            .. ports.Select(
                (port, i) =>
                    new TestNode(i + 1, port, ports[0], Path.Combine(_directory, $"node-{i + 1}"), Config)
                    {
                        RunsPd = false,
                    }
            ),
        ];
    }

    /// <summary>The configuration of a node that knows the first members.</summary>
    public string Config { get; }

    /// <summary>Adds a node without starting it.</summary>
    /// <param name="isMember">Whether the node's own member list names it, with its number as its id.</param>
    /// <param name="port">The port of a node that will not start again; null for a new port.</param>
    public TestNode Add(int number, bool isMember = true, int? port = null)
    {
        var at = port ?? TestCluster.FreePorts(1)[0];
        var config = isMember
            ? $"{List(_members.Where(m => !IsAt(m, at)).Append($"{number}@127.0.0.1:{at}"))}\n{_config}"
            : Config;
        var node = new TestNode(number, at, _nodes[0].Port, Path.Combine(_directory, $"node-{number}"), config)
        {
            RunsPd = false,
        };
        _nodes.Add(node);
        return node;
    }

    private static bool IsAt(string member, int port) => member.EndsWith($":{port}", StringComparison.Ordinal);

    private static string List(IEnumerable<string> members) =>
        $"tikv.meta.members = [{string.Join(", ", members.Select(m => $"\"{m}\""))}]";

    public int Count => _nodes.Count;

    public TestNode this[int index] => _nodes[index];

    public IEnumerable<TestNode> Running => _nodes.Where(n => n.IsRunning);

    public void Start()
    {
        foreach (var node in _nodes.Where(n => !n.IsRunning))
            node.Start();
    }

    public Task StopAsync() => Task.WhenAll(_nodes.Select(n => n.StopAsync()));

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        Directory.Delete(_directory, true);
    }

    public IEnumerator<TestNode> GetEnumerator() => _nodes.GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();
}
