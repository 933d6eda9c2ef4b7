using System.Security.Cryptography;
using Google.Protobuf;
using RocksDbSharp;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Stores;
using static TiKvActors.Support.TestStore;

namespace TiKvActors.Storage.Tests;

/// <summary>
/// Tests a data engine with a damaged SST file. It must stay writable, although RocksDB can't compact the file.
/// </summary>
public sealed class DamagedSstTests : IDisposable
{
    private const int Rows = 400;

    /// <summary>More SST files than RocksDB lets gather before it compacts them.</summary>
    private const int ManyFiles = 6;

    private readonly TestStore _store = new();

    public DamagedSstTests()
    {
        using (var batch = Data.NewBatch())
        {
            for (var i = 0; i < Rows; i++)
                batch.Put(ColumnFamily.Default, Key(i), RandomNumberGenerator.GetBytes(1000));
            Data.Write(batch);
        }

        _store.Reopen();
        _store.Close();
        Assert.NotEqual(0, SstFiles.Rot(Path.Combine(_store.Directory, "data"), "default", seed: 1));
        _store.Reopen();
    }

    private DataEngine Data => _store.Engines.Data;

    public void Dispose() => _store.Dispose();

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Damage_that_a_read_finds_is_remembered_and_stops_compactions(bool isScan)
    {
        Assert.Null(Data.Damage);
        using (var snapshot = Data.NewSnapshot())
        {
            Assert.NotNull(snapshot.Get(ColumnFamily.Default, Key(Rows - 1)));
            var error = Assert.Throws<RocksDbException>(() =>
                isScan ? snapshot.Checksum([], []) : snapshot.Get(ColumnFamily.Default, Key(Rows / 2))!
            );
            Assert.Equal(error.Message, Data.Damage);
        }

        var damage = Data.Damage;
        StaysWritable();
        _store.Reopen();
        Assert.Equal(damage, Data.Damage);
        StaysWritable();
    }

    [Fact]
    public async Task Damage_that_a_compaction_finds_fails_the_engine_only_until_it_is_reopened()
    {
        Exception? failure = null;
        await Eventually.TrueAsync(
            () => (failure = Record.Exception(AddFile)) is EngineFailedException,
            "a write fails"
        );
        Assert.Contains("block checksum mismatch", failure!.Message, StringComparison.Ordinal);
        Assert.False(DiskErrors.IsDamage(await Data.Failed));
        _store.Reopen();
        Assert.Contains("block checksum mismatch", Data.Damage, StringComparison.Ordinal);
        StaysWritable();
    }

    [Fact]
    public void Record_of_a_file_that_is_gone_does_not_count()
    {
        _store.Close();
        File.WriteAllText(
            Path.Combine(_store.Directory, "data", CorruptionMarker.FileName),
            "Corruption: made by a test in 999999.sst"
        );
        Assert.Null(_store.Reopen().Data.Damage);
    }

    private void StaysWritable()
    {
        for (var i = 0; i < ManyFiles; i++)
            AddFile();
        Assert.Throws<StorageException>(() =>
            Data.Space.Compact(ByteString.Empty, ByteString.Empty, long.MaxValue, mustStop: () => false)
        );
        Data.Db.CompactRange((byte[]?)null, null);
        AddFile();
        Assert.Equal("0", Data.GetProperty("rocksdb.num-running-compactions"));
        Assert.Equal("0", Data.GetProperty("rocksdb.background-errors"));
    }

    /// <summary>Writes an SST file that overlaps the damaged one.</summary>
    private void AddFile()
    {
        using var batch = Data.NewBatch();
        batch.Put(ColumnFamily.Default, Key(0), [1]);
        batch.Put(ColumnFamily.Default, Key(Rows), [1]);
        Data.Write(batch);
        Data.Db.Flush(new FlushOptions().SetWaitForFlush(true));
    }

    private static byte[] Key(int number) => Bytes($"k{number:0000}");
}
