using TiKvActors.Client;
using TiKvActors.Host.Bench;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>The operations through the public API of this build.</summary>
internal sealed class OwnDatabase(ITransactionClient transactions) : IDatabase
{
    private const int RowsPerLoad = 1000;
    private static readonly ScanOptions _scan = new() { Limit = Workload.ScanLength };
    private static readonly TransactionOptions _pessimistic = new() { Pessimistic = true };

    public Task LoadAsync(CancellationToken cancellation) => LoadAsync(Accounts.Count, cancellation);

    public Task LoadAsync(int accounts, CancellationToken cancellation) =>
        Parallel.ForEachAsync(
            Accounts.Generate().Take(accounts).Chunk(RowsPerLoad),
            cancellation,
            async (rows, token) =>
            {
                await using var transaction = await transactions.BeginAsync(null, token);
                foreach (var (key, value) in rows)
                    await transaction.PutAsync(key, value, token);
                await transaction.CommitAsync(token);
            }
        );

    public Task<byte[]?> ReadAsync(byte[] key, CancellationToken cancellation) =>
        transactions.GetAsync(key, cancellation);

    public async Task<int> ScanAsync(byte[] start, CancellationToken cancellation)
    {
        using var snapshot = await transactions.SnapshotAsync(cancellation);
        return await snapshot.ScanAsync(start, LoadGenerator.EndKey, _scan, cancellation).CountAsync(cancellation);
    }

    public async Task<int> BatchGetAsync(byte[][] keys, CancellationToken cancellation)
    {
        var values = await transactions.BatchGetAsync(Array.ConvertAll(keys, key => (TikvBytes)key), cancellation);
        return values.Count(value => value is not null);
    }

    public Task<long> CountAsync(byte[] start, byte[] end, CancellationToken cancellation) =>
        transactions.CountAsync(new KeyRange(start, end), null, cancellation);

    public Task InsertAsync(byte[][] keys, byte[] value, CancellationToken cancellation)
    {
        return transactions.RunAsync(RunAsync, null, cancellation);

        async Task RunAsync(ITransaction transaction)
        {
            await transaction.InsertAsync(keys[0], value, cancellation);
            foreach (var entry in keys.Skip(1))
                await transaction.PutAsync(entry, keys[0], cancellation);
        }
    }

    public Task WriteAsync(byte[] key, byte[] value, CancellationToken cancellation) =>
        transactions.RunAsync(transaction => transaction.PutAsync(key, value, cancellation), null, cancellation);

    public Task TransferAsync(byte[] from, byte[] to, bool locks, CancellationToken cancellation)
    {
        return transactions.RunAsync(RunAsync, locks ? _pessimistic : null, cancellation);

        async Task RunAsync(ITransaction transaction)
        {
            var source = await GetAsync(transaction, from);
            var target = await GetAsync(transaction, to);
            await transaction.PutAsync(from, Accounts.Add(source, -1), cancellation);
            await transaction.PutAsync(to, Accounts.Add(target, 1), cancellation);
        }

        Task<byte[]?> GetAsync(ITransaction transaction, byte[] key) =>
            locks ? transaction.LockAsync(key, null, cancellation) : transaction.GetAsync(key, cancellation);
    }
}
