using TiKvActors.Client;

namespace TiKvActors.Host.Bench;

/// <summary>
/// The core workloads of YCSB (Cooper et al., "Benchmarking Cloud Serving Systems with YCSB", 2010) on raw keys. A
/// record is one value, which an update replaces. Thread-safe.
/// </summary>
/// <param name="options">Its keys are the records that exist at the start.</param>
internal sealed class YcsbWorkload(IRawClient client, LoadOptions options)
{
    public const int RecordBytes = 1000;
    private const int MaxScanLength = 100;

    private readonly Lock _gate = new();
    private readonly SortedSet<int> _inserting = [];
    private int _records = options.Keys;

    /// <summary>
    /// Returns the key of a record. Neighbouring numbers get distant keys, so that popular records lie in all regions.
    /// </summary>
    // The modulus is a prime, so no two records share a key.
    public static byte[] Key(int record) => LoadGenerator.Key((int)(record * 1_327_217_885L % int.MaxValue));

    /// <param name="workload">A letter from A to F.</param>
    public LoadGenerator.Kind[] MixOf(char workload) =>
        workload switch
        {
            'A' => [new("read", 50, ReadAsync), new("update", 50, UpdateAsync)],
            'B' => [new("read", 95, ReadAsync), new("update", 5, UpdateAsync)],
            'C' => [new("read", 100, ReadAsync)],
            'D' => [new("read", 95, ReadLatestAsync), new("insert", 5, InsertAsync)],
            'E' => [new("scan", 95, ScanAsync), new("insert", 5, InsertAsync)],
            'F' => [new("read", 50, ReadAsync), new("modify", 50, ReadModifyWriteAsync)],
            _ => throw new ArgumentOutOfRangeException(nameof(workload)),
        };

    private byte[] PopularKey() => Key(options.NextKey(Random.Shared));

    private Task<byte[]?> ReadAsync(byte[] _, byte[] value, CancellationToken cancellation) =>
        client.GetAsync(PopularKey(), cancellation);

    private Task UpdateAsync(byte[] _, byte[] value, CancellationToken cancellation) =>
        client.PutAsync(PopularKey(), value, null, cancellation);

    private async Task ReadModifyWriteAsync(byte[] _, byte[] value, CancellationToken cancellation)
    {
        var key = PopularKey();
        await client.GetAsync(key, cancellation);
        await client.PutAsync(key, value, null, cancellation);
    }

    private async Task ScanAsync(byte[] _, byte[] value, CancellationToken cancellation)
    {
        var scan = new ScanOptions { Limit = Random.Shared.Next(MaxScanLength) + 1 };
        await client.ScanAsync(PopularKey(), LoadGenerator.EndKey, scan, cancellation).CountAsync(cancellation);
    }

    private Task<byte[]?> ReadLatestAsync(byte[] _, byte[] value, CancellationToken cancellation)
    {
        int stored;
        lock (_gate)
            stored = _inserting.Count > 0 ? _inserting.Min : _records;
        return client.GetAsync(Key(stored - 1 - options.NextKey(Random.Shared)), cancellation);
    }

    private async Task InsertAsync(byte[] _, byte[] value, CancellationToken cancellation)
    {
        int record;
        lock (_gate)
            _inserting.Add(record = _records++);
        try
        {
            await client.PutAsync(Key(record), value, null, cancellation);
        }
        finally
        {
            lock (_gate)
                _inserting.Remove(record);
        }
    }
}
