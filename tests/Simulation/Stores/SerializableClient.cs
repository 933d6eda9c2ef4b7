using System.Text;
using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Runs random serializable transactions with the real client, for <see cref="SerialHistory"/>. Some only write, and so
/// commit asynchronously or in one phase.
/// </summary>
internal sealed class SerializableClient : TransactionClient
{
    public static readonly IReadOnlyList<string> Probes =
    [
        "serializable: a check met a changed region",
        "serializable: a check found a change",
        "serializable: a check met a lock",
        "serializable: a check passed",
        "serializable: a commit was pushed",
        "serializable: one phase validated reads",
        "serializable: one phase could not validate reads",
        "serializable: gets without a timestamp",
        "serializable: claimed keys",
        "serializable: optimistic commits",
        "serializable: pessimistic commits",
        .. IndexedAccounts.Probes,
    ];

    private static readonly string[] _keys = ["a", "b", "c", "d", "e", "f", "g", "h"];

    private readonly int _number;
    private readonly ITransactionClient _client;
    private readonly IndexedAccounts _accounts;
    private int _written;

    public SerializableClient(StoreCluster cluster, int number)
        : base(cluster, $"serializable client {number}")
    {
        _number = number;
        var options = new TikvClientOptions
        {
            Endpoints = "pd",
            Isolation = cluster.Profile.Isolation!.Value,
            TimeProvider = new WorldClock(World),
            Random = World.Random,
            CallTimeout = cluster.Timeout * 12,
            AttemptTimeout = cluster.Timeout * 2,
            SlowAttemptTimeout = cluster.Timeout * 2,
            LockTtl = cluster.Timeout * 6,
            ShortLockTtl = cluster.Timeout * 4,
            RegisterAfter = TimeSpan.FromHours(1),
            ScanPagePairs = World.Pick([2, 100]),
            // With 1, two writes make a transaction large, so that readers push it.
            MaxBatchRequests = World.Pick([1, 128]),
            // With 500 bytes, the read set is full after a few reads, and joins its ranges.
            MaxTransactionBytes = World.Pick([500, 1 << 20, 1 << 20]),
        };
        var client = new TikvClient(options, _ => new ClientLink(cluster, $"serializable client {number}"));
        _client = client.Transactions;
        _accounts = new IndexedAccounts(cluster, client);
    }

    public static IEnumerable<ByteString> SplitKeys
    {
        get
        {
            var space = new TxnKeySpace(APIVersion.V2, KeyspaceId.Default);
            TikvBytes[] keys = [IndexedAccounts.SplitKey, .. _keys];
            return keys.Select(key => space.ToRegionKey(space.ToRequestKey(key.Span)));
        }
    }

    protected override async Task AuditAsync(ulong timestamp)
    {
        try
        {
            var values = await _client.SnapshotAt(timestamp).BatchGetAsync(_keys);
            var reads = _keys.Zip(values, (key, value) => (key, Text(value))).ToList();
            Record($"audit@{timestamp}", timestamp, reads, []);
            await GetLatestAsync(World.Pick(_keys));
        }
        catch (TikvException)
        {
            World.Coverage.Count("serializable: failed audits");
        }
    }

    protected override async Task TransactAsync()
    {
        var isPessimistic = World.Chance(0.3);
        Run? run = null;
        try
        {
            if (World.Chance(0.5))
                await _accounts.TransferAsync();
            await (World.Chance(0.6) ? _accounts.QueryLatestAsync() : _accounts.QuerySnapshotAsync());
            using var transaction = await _client.BeginAsync(new TransactionOptions { Pessimistic = isPessimistic });
            run = new Run(this, transaction);
            if (isPessimistic && World.Chance(0.5))
                await run.ClaimAsync();
            await run.WorkAsync();
            await run.CommitAsync();
            World.Coverage.Count($"serializable: {(isPessimistic ? "pessimistic" : "optimistic")} commits");
            await GetLatestAsync(World.Pick(_keys));
        }
        catch (TikvException e)
        {
            World.Coverage.Count($"serializable: {e.GetType().Name}");
            if (World.IsTracing)
                World.Trace($"{run?.Name}: {e.Message}");
        }
    }

    /// <summary>
    /// Gets a key without a timestamp. The get must see no less than the commits and snapshots that have ended, and no
    /// more than the next snapshot.
    /// </summary>
    private async Task GetLatestAsync(string key)
    {
        var known = Cluster
            .SerialTransactions.Where(t => t.Writes.ContainsKey(key) || t.Reads.Any(read => read.Key == key))
            .Max(t => t.NotBefore ?? (IsValidatedRead(t) ? t.Timestamp - 1 : t.Timestamp));
        var value = await _client.GetStringAsync(key);
        var next = Cluster.Pd.NextTimestamp(1);
        Record($"get@{next}", next, [(key, value)], [], notBefore: known ?? 0);
        World.Coverage.Count("serializable: gets without a timestamp");

        // A later write of the key may get the same timestamp.
        bool IsValidatedRead(SerialTransaction t) => t.Writes.Count > 0 && !t.Writes.ContainsKey(key);
    }

    private void Record(
        string name,
        ulong? timestamp,
        List<(string, string?)> reads,
        Dictionary<string, string?> writes,
        ulong? notBefore = null
    ) =>
        Cluster.SerialTransactions.Add(new SerialTransaction(name, timestamp, reads, writes) { NotBefore = notBefore });

    private static string? Text(byte[]? value) => value is null ? null : Encoding.ASCII.GetString(value);

    /// <summary>One transaction, and what it has read and written.</summary>
    private sealed class Run(SerializableClient client, ITransaction transaction)
    {
        private readonly World _world = client.World;
        private readonly List<(string, string?)> _reads = [];
        private readonly bool _onlyGets = client.World.Chance(0.4);
        private Dictionary<string, string?> _writes = [];

        public string Name { get; } = $"{client._number}@{transaction.StartTimestamp}";

        private string AnyKey => _world.Pick(_keys);

        public async Task WorkAsync()
        {
            for (var reads = _world.Pick([0, 1, 1, 2, 3]); reads > 0; reads--)
                await (_world.Chance(0.2) ? ReadAndRollBackAsync() : ReadAsync());
            for (var writes = _world.Pick([1, 1, 2, 3]); writes > 0; writes--)
                await WriteAsync(AnyKey);
            if (_world.Chance(0.2))
                await ReadAsync();
        }

        /// <summary>
        /// Treats values as jobs, and completes some by overwriting or deleting them. No serial order explains a job
        /// that is completed twice.
        /// </summary>
        public async Task ClaimAsync()
        {
            var range = new TiKvActors.Client.KeyRange(AnyKey, _keys[^1] + "~");
            foreach (var job in await transaction.LockAvailableAsync(range, limit: _world.Pick([1, 1, 3])))
            {
                _world.Coverage.Count("serializable: claimed keys");
                Note(job.KeyString, job.ValueString);
                await WriteAsync(job.KeyString);
            }
        }

        public async Task CommitAsync()
        {
            var began = _world.Now;
            try
            {
                await transaction.CommitAsync();
                client.Record(Name, transaction.CommitTimestamp, _reads, _writes);
            }
            // The simulated GC ignores running transactions, and may remove the record of a commit before a client that
            // has lost the response looks for it.
            catch (TikvException e)
                when (e is UndeterminedException || (client.Cluster.HasGc && IsAfterLostAnswer(e, began)))
            {
                client.Record(Name, timestamp: null, _reads, _writes);
                throw;
            }
        }

        private bool IsAfterLostAnswer(TikvException e, TimeSpan began) =>
            e is WriteConflictException
                ? _world.Now - began >= client.Cluster.Timeout * 2
                : e is TxnRetryableException or SnapshotTooOldException;

        private async Task ReadAndRollBackAsync()
        {
            var savepoint = transaction.SetSavepoint();
            var writes = new Dictionary<string, string?>(_writes);
            await ReadAsync();
            await WriteAsync(AnyKey);
            transaction.RollBackTo(savepoint);
            _writes = writes;
        }

        private async Task ReadAsync()
        {
            var key = AnyKey;
            var choice = _world.Random.Next(10);
            if (choice < 4 || _onlyGets)
                Note(key, await transaction.GetStringAsync(key));
            else if (choice < 9)
                await ScanAsync();
            else
                await TryLockAsync(key);
        }

        /// <summary>A lock that fails may stay for a while, but doesn't protect the key.</summary>
        private async Task TryLockAsync(string key)
        {
            try
            {
                Note(key, Text(await transaction.LockAsync(key, wait: TimeSpan.Zero)));
            }
            catch (LockTimeoutException)
            {
                Note(key, await transaction.GetStringAsync(key));
            }
        }

        private async Task ScanAsync()
        {
            var range = _keys.Skip(_world.Random.Next(_keys.Length)).Take(_world.Random.Next(1, 5)).ToList();
            var options = new ScanOptions { Reverse = _world.Chance(0.5), Limit = _world.Pick<int?>([1, 2, null]) };
            var pairs = await transaction.ScanAsync(range[0], range[^1] + "~", options).ToListAsync();
            if (options.Reverse)
                range.Reverse();
            else if (_world.Chance(0.5))
                await CheckCountAsync(new(range[0], range[^1] + "~"), options.Limit, pairs.Count);
            var count = pairs.Count == options.Limit ? range.IndexOf(pairs[^1].KeyString) + 1 : range.Count;
            foreach (var key in range.Take(count))
                Note(key, Text(pairs.Find(pair => pair.KeyString == key).Value));
        }

        /// <summary>A wrong count becomes the read of a value that nobody has written.</summary>
        private async Task CheckCountAsync(TiKvActors.Client.KeyRange range, int? limit, int expected)
        {
            var count = await transaction.CountAsync(range, limit);
            if (count != expected)
                _reads.Add((_keys[0], $"a count of {count} instead of {expected}"));
        }

        private async Task WriteAsync(string key)
        {
            var value = _world.Chance(0.3) ? null : $"{client._number}.{++client._written}";
            await (value is null ? transaction.DeleteAsync(key) : transaction.PutAsync(key, value));
            _writes[key] = value;
        }

        private void Note(string key, string? value)
        {
            if (!_writes.ContainsKey(key))
                _reads.Add((key, value));
        }
    }
}
