namespace TiKvActors.Benchmarks.Postgres;

/// <summary>The operations that are compared, on a database that holds the <see cref="Accounts"/>.</summary>
internal interface IDatabase
{
    Task<byte[]?> ReadAsync(byte[] key, CancellationToken cancellation);

    /// <summary>Reads the first <see cref="Workload.ScanLength"/> keys and values from a key on.</summary>
    /// <returns>The number of rows.</returns>
    Task<int> ScanAsync(byte[] start, CancellationToken cancellation);

    /// <returns>The number of keys that were found.</returns>
    Task<int> BatchGetAsync(byte[][] keys, CancellationToken cancellation);

    Task<long> CountAsync(byte[] start, byte[] end, CancellationToken cancellation);

    /// <summary>Inserts a row under the first of four new keys, and an index entry for each of the others.</summary>
    Task InsertAsync(byte[][] keys, byte[] value, CancellationToken cancellation);

    Task WriteAsync(byte[] key, byte[] value, CancellationToken cancellation);

    /// <summary>Reads two accounts, one after the other, and writes both. Starts again after a conflict.</summary>
    /// <param name="locks">True: each read locks its key and sees the latest value. False: snapshot isolation.</param>
    Task TransferAsync(byte[] from, byte[] to, bool locks, CancellationToken cancellation);
}
