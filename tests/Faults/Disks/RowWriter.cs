using System.Globalization;
using System.Text;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Faults.Disks;

/// <summary>
/// Writes a row for each applied index to a data engine, until its process is killed. The write buffers are so small
/// that RocksDB begins a new log every few milliseconds. Prints the applied index that it finds at the start, and then
/// each one that it has synced.
/// </summary>
internal static class RowWriter
{
    private const ulong RegionId = 7;
    private const int RowsPerSync = 60;
    private const int RowsPerIngestion = 170;

    /// <summary>
    /// The number of rows, counting back from the applied index, that the writer checks when it opens the engine.
    /// </summary>
    private const ulong CheckedRows = 10_000;

    private static readonly ColumnFamily[] _families = [ColumnFamily.Default, ColumnFamily.Lock, ColumnFamily.Write];

    /// <exception cref="LostWriteException">A row up to the applied index is missing.</exception>
    public static void Run(string root)
    {
        var settings = StorageSettings.Default with
        {
            Data = StorageSettings.Default.Data with { WriteBufferBytes = 64 << 10, MaxWalBytes = 256 << 10 },
        };
        using var engines = StoreEngines.Open(
            Path.Combine(root, "store"),
            new StoreEnginesOptions { Settings = settings }
        );
        var data = engines.Data;
        var index = data.ReadApplyState(RegionId)?.AppliedIndex ?? 0;
        Check(data, index);
        Console.WriteLine(index);
        while (true)
        {
            index++;
            using var batch = data.NewBatch();
            if (index % RowsPerIngestion == 0)
                Ingest(data, Path.Combine(root, $"{Guid.NewGuid()}.sst"), index);
            else
                batch.Put(FamilyOf(index), KeyOf(index), new byte[2_000]);
            batch.PutApplyState(RegionId, new RaftApplyState { AppliedIndex = index });
            data.Write(batch);
            if (index % RowsPerSync != 0)
                continue;
            data.Sync();
            Console.WriteLine(index);
        }
    }

    private static void Check(DataEngine data, ulong applied)
    {
        using var snapshot = data.NewSnapshot();
        for (var index = applied; index > 0 && applied - index < CheckedRows; index--)
        {
            if (snapshot.Get(FamilyOf(index), KeyOf(index)) is null)
                throw new LostWriteException($"the applied index is {applied}, but row {index} is missing");
        }
    }

    /// <summary>Adds the row as a region snapshot does. This uses up a sequence number that is in no log.</summary>
    private static void Ingest(DataEngine data, string file, ulong index)
    {
        using (var writer = EngineOptions.NewSstWriter(FamilyOf(index)))
        {
            writer.Open(file);
            writer.Put(Keys.Data(FamilyOf(index), KeyOf(0)), "overlaps the other rows"u8.ToArray());
            writer.Put(Keys.Data(FamilyOf(index), KeyOf(index)), "ingested"u8.ToArray());
            writer.Finish();
        }

        data.Ingest(FamilyOf(index), new(), file);
        File.Delete(file);
    }

    private static ColumnFamily FamilyOf(ulong index) => _families[index % (ulong)_families.Length];

    private static byte[] KeyOf(ulong index) =>
        Encoding.UTF8.GetBytes(index.ToString("D10", CultureInfo.InvariantCulture));
}
