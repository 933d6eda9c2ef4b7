using TiKvActors.Client;
using TiKvActors.Client.Tables;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Transfers money between records that have index entries, and queries them with a mapping. Each query must show a
/// state between two transfers, with all transfers that this client has seen acknowledged.
/// </summary>
internal sealed class IndexedAccounts(StoreCluster cluster, TikvClient client)
{
    public static readonly IReadOnlyList<string> Probes =
    [
        "mapping: queries without a timestamp",
        "mapping: a store gave up a query without a timestamp",
        "mapping: queries in a snapshot",
    ];

    private const int Count = 3;

    private static readonly TableKeys _table = new("account", isPartitioned: false);
    private static readonly TableSection _entries = _table.EntriesOf("group", spansPartitions: false);

    private readonly World _world = cluster.World;
    private readonly long[] _knownVersions = new long[Count];

    /// <summary>Separates the entries from the records.</summary>
    public static TikvBytes SplitKey => _table.Records.Bounds.Start;

    private KeyMapping Mapping => _table.Records.MappingAfter(KeyspaceKeys.PrefixBytes);

    public async Task TransferAsync()
    {
        using var transaction = await client.Transactions.BeginAsync();
        var first = _world.Random.Next(Count);
        var source = await ChangeAsync(transaction, first, amount: -1);
        var target = await ChangeAsync(transaction, (first + 1) % Count, amount: 1);
        await transaction.CommitAsync();
        _knownVersions[source.Id] = source.Version;
        _knownVersions[target.Id] = target.Version;
    }

    public async Task QueryLatestAsync()
    {
        var options = new ScanOptions { Limit = 2 * Count, Reverse = _world.Chance(0.5) };
        var pairs = await client.TxnContext.LatestScan.TryAsync(
            _entries.Bounds,
            options,
            Mapping,
            _table.Records.Bounds,
            default
        );
        _world.Coverage.Count(Probes[pairs is null ? 1 : 0]);
        if (pairs is not null)
            Check([.. pairs.Select(entry => ((TikvBytes)entry.Pair.Key, entry.Mapped!))]);
    }

    /// <summary>A second read shows whether the first one has missed a commit that was in progress.</summary>
    public async Task QuerySnapshotAsync()
    {
        using var snapshot = await client.Transactions.SnapshotAsync();
        var reader = ReaderHandle.Open(snapshot);
        var entries = await reader.ScanMappedAsync(_entries.Bounds, null, Mapping, default).ToListAsync();
        var keys = entries.ConvertAll(entry => (TikvBytes)_table.Records.KeyOf(_entries.OwnerOf(entry.Pair)!.Value));
        var read = await snapshot.BatchGetAsync(keys);
        cluster.Checker.Check(
            entries.Zip(read).All(both => both.First.Mapped?.SequenceEqual(both.Second) != false),
            () => $"a mapped value differs from its snapshot {snapshot.Timestamp}"
        );
        Check([.. entries.Zip(read, (entry, value) => ((TikvBytes)entry.Pair.Key, value!))]);
        _world.Coverage.Count(Probes[2]);
    }

    private async Task<Account> ChangeAsync(ITransaction transaction, int id, int amount)
    {
        TikvBytes key = _table.Records.KeyOf(new TupleKey(id));
        var old = await transaction.GetAsync(key) is { } stored ? Account.Parse(stored) : null;
        var group = old is null || _world.Chance(0.3) ? _world.Random.Next(3) : old.Group;
        var changed = new Account(id, group, (old?.Balance ?? 0) + amount, (old?.Version ?? 0) + 1);
        await transaction.PutAsync(key, changed.Value);
        if (old is not null && old.Group != group)
            await transaction.DeleteAsync(old.Entry);
        if (old?.Group != group)
            await transaction.PutAsync(changed.Entry, default);
        return changed;
    }

    private void Check(List<(TikvBytes Entry, byte[] Record)> rows)
    {
        var accounts = rows.ConvertAll(row => Account.Parse(row.Record));
        var isWhole =
            rows.Select(row => row.Entry).SequenceEqual(accounts.Select(account => account.Entry))
            && accounts.Sum(account => account.Balance) == 0
            && accounts.DistinctBy(account => account.Id).Count() == accounts.Count;
        cluster.Checker.Check(isWhole, () => $"a query has a torn result: {string.Join(", ", accounts)}");
        foreach (var (id, known) in _knownVersions.Index())
        {
            var version = accounts.Find(account => account.Id == id)?.Version ?? 0;
            cluster.Checker.Check(version >= known, () =>
                $"a query has version {version} of account {id}, not {known}"
            );
            _knownVersions[id] = version;
        }
    }

    private sealed record Account(int Id, int Group, long Balance, long Version)
    {
        public TikvBytes Entry => _entries.KeyOf(new TupleKey(Group, new TupleKey(Id)));

        public TikvBytes Value => new TupleKey(Id, Group, Balance, Version);

        public static Account Parse(byte[] value)
        {
            var parts = TupleKey.FromBytes(value);
            return new(parts.Get<int>(0), parts.Get<int>(1), parts.Get<long>(2), parts.Get<long>(3));
        }

        public override string ToString() => $"{Id} in group {Group} has {Balance} at version {Version}";
    }
}
