using System.Globalization;
using RocksDbSharp;

namespace TiKvActors.Storage.Engines;

/// <summary>
/// Reads RocksDB's statistics about one engine. Thread-safe, also while the engine closes and afterwards.
/// </summary>
/// <param name="options">The options with which the engine was opened. They own its tickers.</param>
internal sealed class EngineCounters(
    RocksDb db,
    EngineRefCount gate,
    DbOptions options,
    IReadOnlyList<(string Name, ColumnFamilyHandle Handle)> families
)
{
    /// <summary>Returns a numeric property, such as <c>rocksdb.estimate-num-keys</c>, of each column family.</summary>
    /// <returns>Empty if the engine is closing or closed.</returns>
    /// <exception cref="ArgumentException">RocksDB has no such property.</exception>
    public IReadOnlyList<(string Name, double Value)> ReadProperty(string property)
    {
        if (!gate.TryEnter())
            return [];
        try
        {
            return [.. families.Select(family => (family.Name, Parse(db.GetProperty(property, family.Handle))))];
        }
        finally
        {
            gate.Exit();
        }

        double Parse(string? text) =>
            double.Parse(
                text ?? throw new ArgumentException($"RocksDB has no property {property}", nameof(property)),
                CultureInfo.InvariantCulture
            );
    }

    /// <summary>Returns the number of SST files; 0 if the engine is closing or closed.</summary>
    public int CountSstFiles()
    {
        const int levels = 7;
        return (int)
            Enumerable
                .Range(0, levels)
                .SelectMany(level => ReadProperty($"rocksdb.num-files-at-level{level}"))
                .Sum(family => family.Value);
    }

    /// <summary>Returns the bytes in the SST files and write buffers of each column family.</summary>
    /// <returns>Empty if the engine is closing or closed.</returns>
    public IEnumerable<(string Name, double Value)> ReadSizes() =>
        ReadProperty("rocksdb.total-sst-files-size")
            .Zip(ReadProperty("rocksdb.cur-size-all-mem-tables"), (tables, buffers) =>
                (tables.Name, tables.Value + buffers.Value)
            );

    /// <summary>
    /// Returns RocksDB's counters with these names, such as <c>rocksdb.stall.micros</c>. They start at 0.
    /// </summary>
    /// <exception cref="ArgumentException">RocksDB has no such ticker.</exception>
    public long[] ReadTickers(params string[] names)
    {
        // RocksDB's numbers for the tickers change between its versions, so they are found by name.
        var statistics = options.GetStatisticsString() ?? "";
        // The engine may be closed and unreachable by now. The finalizer of the options must not free the statistics
        // during the call.
        GC.KeepAlive(options);
        return Array.ConvertAll(names, name =>
        {
            var label = $"{name} COUNT : ";
            var start = statistics.IndexOf(label, StringComparison.Ordinal);
            if (start < 0)
                throw new ArgumentException($"RocksDB has no ticker {name}", nameof(names));
            var rest = statistics.AsSpan(start + label.Length);
            return long.Parse(rest[..rest.IndexOf('\n')], CultureInfo.InvariantCulture);
        });
    }
}
