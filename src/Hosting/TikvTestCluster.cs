using System.Net;
using Akka.Configuration;
using Microsoft.Extensions.Logging.Abstractions;
using TiKvActors.Client;
using TiKvActors.Hosting.Applications;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Hosting;

/// <summary>
/// A throw-away cluster for tests. It runs in the test's process, on free ports of 127.0.0.1, with its data in a
/// temporary directory. A start takes a few seconds, so let tests share a cluster: see
/// <see cref="TikvTestServices.UseTikvTestCluster"/>. Thread-safe.
/// </summary>
/// <example>
/// <code>
/// await using var cluster = await TikvTestCluster.StartAsync();
/// await cluster.Client.Raw.PutAsync("key", "value");
/// </code>
/// </example>
public sealed class TikvTestCluster : IAsyncDisposable
{
    private const int MaxPdNodes = 3;

    private readonly DirectoryInfo _directory;
    private readonly List<PortReservation> _ports = [];
    private readonly Lazy<Task> _disposal;

    private TikvTestCluster(DirectoryInfo directory, IReadOnlyList<TikvService> nodes)
    {
        _directory = directory;
        Nodes = nodes;
        _disposal = new Lazy<Task>(StopAsync);
    }

    /// <summary>The connection string for further clients, for example in another process.</summary>
    public string ConnectionString =>
        string.Join(',', Nodes.Take(MaxPdNodes).Select(node => node.Node.Ports!.PdAddress));

    /// <summary>The client of the first node. The cluster disposes of it.</summary>
    public TikvClient Client => Nodes[0].Client;

    /// <summary>The nodes, for tests of entities.</summary>
    public IReadOnlyList<TikvService> Nodes { get; }

    /// <summary>Starts a cluster, and waits until all its nodes are ready.</summary>
    /// <param name="options">Null for a cluster of one node.</param>
    /// <param name="cancellationToken">Ends the wait, which has no timeout of its own, and removes the cluster.</param>
    /// <returns>The cluster. The caller must dispose of it.</returns>
    /// <exception cref="ArgumentOutOfRangeException">The number of nodes is not positive.</exception>
    /// <exception cref="ConfigurationException">An option of a node is invalid.</exception>
    /// <exception cref="ServerErrorException">
    /// A keyspace cannot be created, for example because its name is invalid.
    /// </exception>
    /// <exception cref="OperationCanceledException">The token was cancelled.</exception>
    public static async Task<TikvTestCluster> StartAsync(
        TikvTestClusterOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        options ??= new TikvTestClusterOptions();
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(options.Nodes);
        var nodes = new List<TikvService>();
        var cluster = new TikvTestCluster(Directory.CreateTempSubdirectory("tikv-test-"), nodes.AsReadOnly());
        try
        {
            foreach (var node in cluster.PlaceNodes(options.Nodes))
            {
                options.ConfigureNode?.Invoke(node);
                nodes.Add(
                    new TikvService(node, options.LoggerFactory ?? NullLoggerFactory.Instance, application: null)
                );
            }

            await Task.WhenAll(nodes.Select(node => node.StartAsync()))
                .WaitAsync(cancellationToken)
                .ConfigureAwait(false);
            await Task.WhenAll(nodes.Select(node => node.ReadyAsync(cancellationToken))).ConfigureAwait(false);
            foreach (var name in options.Keyspaces)
                await cluster.CreateKeyspaceAsync(name, cancellationToken).ConfigureAwait(false);
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>Closes the client, stops the nodes, and deletes their data. Further calls do nothing.</summary>
    /// <returns>A task that completes when the data is deleted.</returns>
    public ValueTask DisposeAsync() => new(_disposal.Value);

    /// <summary>Asks PD without connecting the whole client, whose options may name this very keyspace.</summary>
    private async Task CreateKeyspaceAsync(string name, CancellationToken cancellationToken)
    {
        var pd = Client.Connection.Pd;
        var call = Client.Connection.Start(
            new CallDescription($"creation of keyspace {name}"),
            RetrySafety.IdempotentWrite,
            cancellationToken
        );
        await pd.ConnectAsync(call).ConfigureAwait(false);
        await pd.ChangeAsync<CreateKeyspaceResponse>(call, () => new CreateKeyspaceRequest { Name = name })
            .ConfigureAwait(false);
    }

    private async Task StopAsync()
    {
        // Close all clients while the cluster can still remove their locks.
        await Task.WhenAll(Nodes.Select(node => node.Client.DisposeAsync().AsTask())).ConfigureAwait(false);
        await Task.WhenAll(Nodes.Select(node => node.StopAsync(transfersLeaders: false))).ConfigureAwait(false);
        _ports.ForEach(ports => ports.Dispose());
        _directory.Delete(recursive: true);
    }

    private IEnumerable<TikvNodeOptions> PlaceNodes(int count)
    {
        while (_ports.Count < count)
            _ports.Add(PortReservation.Acquire());
        string[] join =
            count == 1 ? [] : [.. _ports.Take(MaxPdNodes).Select(own => $"{IPAddress.Loopback}:{own.Port}")];
        return _ports.Select(
            (own, i) =>
                new TikvNodeOptions
                {
                    Roles = i < MaxPdNodes ? [TikvRoles.Pd, TikvRoles.Store] : [TikvRoles.Store],
                    DataDirectory = Path.Combine(_directory.FullName, $"node-{i + 1}"),
                    Port = own.Port,
                    Join = join,
                    Config = ConfigurationFactory.ParseString(
                        FormattableString.Invariant(
                            $$"""
                            {{own.ClientPorts}}
                            tikv.resources.share = {{0.5 / count}}
                            akka.cluster.periodic-tasks-initial-delay = 100ms
                            """
                        )
                    ),
                }
        );
    }
}
