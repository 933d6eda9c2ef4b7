using System.Runtime.CompilerServices;
using Akka.Actor;
using Akka.Configuration;
using Akka.Event;
using Akka.Persistence;
using TiKvActors.Client;
using TiKvActors.Client.Watches;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.Persistence.Plugins;

/// <summary>
/// The tables that a plugin's settings name, and the calls that wait while their cluster is unavailable. Thread-safe.
/// </summary>
internal sealed class PluginTables
{
    private const int WarningIntervalMs = 10_000;

    private static readonly TimeSpan _retryInterval = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan _healthTimeout = TimeSpan.FromSeconds(3);

    private readonly ITikvClient _client;
    private readonly KeyLayout _keys;
    private readonly ILoggingAdapter _log;
    private readonly Task _terminated;
    private long _nextWarning;

    /// <inheritdoc cref="PluginClients.For"/>
    public PluginTables(ActorSystem system, Config plugin)
    {
        var clients = PluginClients.Of(system);
        _client = clients.For(plugin);
        var transactions = _client.Transactions;
        _terminated = system.WhenTerminated;
        _log = Logging.GetLogger(system, "TiKvActors.Persistence");
        KeyPrefix = plugin.GetString("key-prefix")
            ?? throw new ConfigurationException(
                "the plugin has no key-prefix: add TikvPersistence.DefaultConfiguration to the settings"
            );
        var keys = _keys = new KeyLayout(KeyPrefix);
        ListsAllEvents = plugin.GetBoolean("all-events", true);
        Events = new EventTable(transactions, keys);
        Indexes = new EventIndexes(transactions, keys);
        Writer = new EventWriter(transactions, keys, Indexes, ListsAllEvents);
        AttachedWriter = new AttachedWriter(_client, new(() => clients.FindOtherThan(plugin) ?? _client), Writer);
        Snapshots = new SnapshotTable(transactions, keys);
        Codec = new RowCodec((ExtendedActorSystem)system);
    }

    public ITikvClient Client => _client;

    public string KeyPrefix { get; }

    public bool ListsAllEvents { get; }

    public EventTable Events { get; }

    public EventIndexes Indexes { get; }

    public EventWriter Writer { get; }

    public AttachedWriter AttachedWriter { get; }

    public SnapshotTable Snapshots { get; }

    public RowCodec Codec { get; }

    /// <exception cref="ConfigurationException">
    /// The actor system has no such plugin, or the plugin has no cluster.
    /// </exception>
    public static PluginTables Of(ActorSystem system, string pluginId) =>
        system.Settings.Config.HasPath(pluginId)
            ? new PluginTables(system, system.Settings.Config.GetConfig(pluginId))
            : throw new ConfigurationException($"the actor system has no plugin {pluginId}: call WithTikvPersistence");

    /// <summary>
    /// Defers the errors of the settings to the plugin's first call, which reports them. If its constructor failed,
    /// actors would only wait.
    /// </summary>
    public static Lazy<PluginTables> Defer(ActorSystem system, Config plugin) =>
        new(() => new PluginTables(system, plugin));

    /// <summary>Retries an idempotent call until the cluster responds, or the actor system has terminated.</summary>
    public async Task<T> RetryAsync<T>(Func<Task<T>> call, CancellationToken cancellationToken)
    {
        while (true)
        {
            try
            {
                return await call().ConfigureAwait(false);
            }
            catch (TikvException e) when ((e.IsTransient || e is UndeterminedException) && !_terminated.IsCompleted)
            {
                var now = Environment.TickCount64;
                var due = Volatile.Read(ref _nextWarning);
                if (now >= due && Interlocked.CompareExchange(ref _nextWarning, now + WarningIntervalMs, due) == due)
                    _log.Warning("Recoveries and queries wait for the store: {0}", e.Message);
                await Task.Delay(_retryInterval, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Returns a signal of an entity's new events.</summary>
    public ChangeSignal SignalOf(string id) => new(_client, KeyRange.Key(_keys.Head(id)), TimeProvider.System);

    /// <summary>Returns a signal of the new events in an index, all of which pass through its outbox.</summary>
    public ChangeSignal SignalOf(IndexName index) =>
        new(
            _client,
            new KeyRange(_keys.Outbox(index, 0, 0), _keys.Outbox(index, long.MaxValue, 0)),
            TimeProvider.System
        );

    public Task<long> ReadHeadAsync(string id, CancellationToken cancellationToken) =>
        RetryAsync(() => Events.ReadHeadAsync(id, cancellationToken), cancellationToken);

    /// <summary>
    /// Returns the events of a range from one snapshot, so that a concurrent deletion leaves no hole in them.
    /// </summary>
    public async IAsyncEnumerable<List<LoadedEvent>> ReadEventsAsync(
        string id,
        long from,
        long to,
        [EnumeratorCancellation] CancellationToken cancellationToken
    )
    {
        using var snapshot = await RetryAsync(
                () => _client.Transactions.SnapshotAsync(cancellationToken),
                cancellationToken
            )
            .ConfigureAwait(false);
        while (from <= to)
        {
            var page = await RetryAsync(
                    () => Events.ReadAsync(snapshot, id, from, to, cancellationToken),
                    cancellationToken
                )
                .ConfigureAwait(false);
            if (page.Count == 0)
                yield break;
            yield return page;
            from = page[^1].SequenceNr + 1;
        }
    }

    /// <summary>Reads one key, which needs PD and one of the plugin's regions.</summary>
    public async Task<PersistenceHealthCheckResult> CheckHealthAsync(CancellationToken cancellationToken)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        timeout.CancelAfter(_healthTimeout);
        try
        {
            await Events.ReadHeadAsync("", timeout.Token).ConfigureAwait(false);
            return new PersistenceHealthCheckResult(PersistenceHealthStatus.Healthy);
        }
        catch (Exception e) when (e is TikvException or OperationCanceledException)
        {
            var reason = e is TikvException ? e.Message : "the store has not responded to a read in time";
            return new PersistenceHealthCheckResult(PersistenceHealthStatus.Unhealthy, reason);
        }
    }
}
