using System.Security.Cryptography;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Sst;

namespace TiKvActors.Storage.Tests;

public sealed class RegionSnapshotTests : IDisposable
{
    private const ulong Region = 7;

    private static readonly StagingId _folder = StagingId.OfSnapshot(Region, 40, 6);

    private readonly TestStore _sender = new(open: false);
    private readonly TestStore _receiver = new();

    public RegionSnapshotTests()
    {
        // Use small chunks, so that a few rows need several of them.
        _sender.Options = _sender.Options with
        {
            Settings = StorageSettings.Default with
            {
                SnapshotChunkBytes = 1_000,
                Data = StorageSettings.Default.Data with { SstFileBytes = 2 << 20 },
            },
        };
        _sender.Reopen();
        using var batch = _sender.Engines.Data.NewBatch();
        for (var i = 0; i < 200; i++)
            batch.Put(ColumnFamily.Default, TestStore.Bytes($"m{i:000}"), TestStore.Bytes($"value {i}"));
        for (var i = 0; i < 30; i++)
            batch.Put(ColumnFamily.Write, TestStore.Bytes($"m{i:000}"), TestStore.Bytes($"commit {i}"));
        batch.Put(ColumnFamily.Default, "a outside"u8, "x"u8);
        batch.Put(ColumnFamily.Default, "z outside"u8, "x"u8);
        batch.PutRegionState(
            new RegionLocalState { State = PeerState.Normal, Region = TestStore.RegionOf(Region, "m", "n") }
        );
        batch.PutApplyState(
            Region,
            new RaftApplyState
            {
                AppliedIndex = 40,
                TruncatedState = new RaftTruncatedState { Index = 5, Term = 5 },
            }
        );
        _sender.Engines.Data.Write(batch);
    }

    public void Dispose()
    {
        _sender.Dispose();
        _receiver.Dispose();
    }

    [Fact]
    public void Large_region_is_sent_as_several_files_of_which_the_sender_keeps_one()
    {
        using (var batch = _sender.Engines.Data.NewBatch())
        {
            for (var i = 0; i < 500; i++)
                batch.Put(ColumnFamily.Default, TestStore.Bytes($"m{i:000}"), RandomNumberGenerator.GetBytes(10_000));
            _sender.Engines.Data.Write(batch);
        }

        using var reader = new RegionSnapshotReader(_sender.Engines.Data, Region);
        using var receiver = new SstReceiver(_receiver.Engines.Data.Staging, _folder);
        var files = 0;
        while (!receiver.IsComplete)
        {
            var chunk = reader.ReadChunk();
            Assert.InRange(chunk.Data.Length, 1, 1_000);
            receiver.Add(chunk);
            if (chunk.FileHash is null)
                continue;
            files++;
            Assert.Empty(_sender.Engines.Data.Staging.List());
        }

        Assert.Equal(4, files);
        PutOldRows();
        Record();
        SnapshotInstallation.Finish(_receiver.Engines.Data, Region);
        AssertInstalled();
    }

    [Fact]
    public void Installed_files_have_bloom_filters()
    {
        StageAll();
        Record();
        SnapshotInstallation.Finish(_receiver.Engines.Data, Region);
        using var snapshot = _receiver.Engines.Data.NewSnapshot();
        for (var i = 0; i < 100; i++)
            Assert.Null(snapshot.Get(ColumnFamily.Default, TestStore.Bytes($"m{i:000}-")));
        Assert.InRange(_receiver.Engines.Data.Counters.ReadTickers("rocksdb.bloom.filter.useful")[0], 90, 110);
    }

    [Fact]
    public void File_that_is_damaged_on_its_way_is_refused_and_deleted()
    {
        using (var reader = new RegionSnapshotReader(_sender.Engines.Data, Region))
        {
            var first = reader.ReadChunk() with { Data = ByteString.CopyFrom(new byte[1_000]) };
            Assert.Throws<InvalidDataException>(() => Stage(reader, first));
        }

        Assert.Empty(_receiver.Engines.Data.Staging.List());
        Assert.Empty(_sender.Engines.Data.Staging.List());
    }

    [Theory]
    [InlineData("1.sst", "deleted")]
    [InlineData("1.sst", "cut")]
    [InlineData("1.sst", "changed")]
    [InlineData("complete", "deleted")]
    [InlineData("complete", "cut")]
    [InlineData("complete", "changed")]
    public void Nothing_is_ingested_if_a_staged_file_is_damaged(string name, string damage)
    {
        StageAll();
        Record();
        var path = Path.Combine(_receiver.Directory, "staging", $"{_folder}", name);
        var bytes = File.ReadAllBytes(path);
        bytes[^1] ^= 1;
        File.Delete(path);
        if (damage != "deleted")
            File.WriteAllBytes(path, damage == "cut" ? bytes[..9] : bytes);

        var error = Assert.Throws<DamagedFileException>(() =>
            SnapshotInstallation.Finish(_receiver.Engines.Data, Region)
        );
        Assert.Contains(name, error.Message, StringComparison.Ordinal);
        Assert.Equal(0ul, Checksum(_receiver).TotalKvs);
        Assert.False(_receiver.Engines.Data.Failed.IsCompleted);
    }

    [Fact]
    public void Snapshot_does_not_see_writes_that_are_made_while_it_is_read()
    {
        var before = Checksum(_sender);
        using var reader = new RegionSnapshotReader(_sender.Engines.Data, Region);
        var first = reader.ReadChunk();
        using (var batch = _sender.Engines.Data.NewBatch())
        {
            batch.DeleteData(TestStore.RegionOf(Region, "m", "n"));
            batch.PutApplyState(Region, new RaftApplyState { AppliedIndex = 41 });
            _sender.Engines.Data.Write(batch);
        }
        Stage(reader, first);
        Record();
        SnapshotInstallation.Finish(_receiver.Engines.Data, Region);
        Assert.Equal(before, Checksum(_receiver));
        Assert.Equal(40ul, _receiver.Engines.Data.ReadApplyState(Region)?.AppliedIndex);
    }

    [Fact]
    public void Only_a_region_in_state_normal_has_a_snapshot()
    {
        Assert.Throws<InvalidOperationException>(() => new RegionSnapshotReader(_sender.Engines.Data, 8));
        using var batch = _sender.Engines.Data.NewBatch();
        batch.PutRegionState(
            new RegionLocalState { State = PeerState.Tombstone, Region = TestStore.RegionOf(Region, "m", "n") }
        );
        _sender.Engines.Data.Write(batch);
        Assert.Throws<InvalidOperationException>(() => new RegionSnapshotReader(_sender.Engines.Data, Region));
        _sender.Reopen();
    }

    [Fact]
    public void Installation_replaces_the_old_rows_and_keeps_those_of_other_regions()
    {
        PutOldRows();
        StageAll();
        Record();
        SnapshotInstallation.Finish(_receiver.Engines.Data, Region);
        AssertInstalled();
        _receiver.Reopen();
        AssertInstalled();
        Assert.Empty(_receiver.Engines.Data.Staging.List());
    }

    [Fact]
    public void Installation_deletes_rows_that_no_earlier_state_covers()
    {
        PutOldRows();
        StageAll();
        Record();
        using (var batch = _receiver.Engines.Data.NewBatch())
        {
            batch.Put(ColumnFamily.Default, "m stray"u8, "old"u8);
            _receiver.Engines.Data.Write(batch);
        }

        SnapshotInstallation.Finish(_receiver.Engines.Data, Region);
        AssertInstalled();
    }

    [Fact]
    public void Region_without_rows_can_be_installed()
    {
        using (var batch = _sender.Engines.Data.NewBatch())
        {
            batch.DeleteData(TestStore.RegionOf(Region, "", ""));
            _sender.Engines.Data.Write(batch);
        }
        PutOldRows();
        StageAll();
        Record();
        SnapshotInstallation.Finish(_receiver.Engines.Data, Region);
        Assert.Equal(0ul, Checksum(_receiver).TotalKvs);
        Assert.Equal(PeerState.Normal, _receiver.Engines.Data.ReadRegionState(Region)?.State);
    }

    [Theory]
    [InlineData(FailPoints.SnapshotRecorded)]
    [InlineData(FailPoints.SnapshotCleared)]
    [InlineData(FailPoints.SnapshotIngested)]
    public void Interrupted_installation_is_finished_after_a_restart(string failPoint)
    {
        PutOldRows();
        StageAll();
        _receiver.FailPoints.Set(failPoint, () => throw new IOException("killed here"));
        Assert.Throws<IOException>(() =>
        {
            Record();
            SnapshotInstallation.Finish(_receiver.Engines.Data, Region);
        });
        _receiver.FailPoints.Clear(failPoint);
        _receiver.Reopen();

        var data = _receiver.Engines.Data;
        Assert.Equal(PeerState.Applying, data.ReadRegionState(Region)?.State);
        var record = data.ReadApplyingSnapshot(Region);
        Assert.NotNull(record);
        Assert.Equal(9ul, record.HardState.Term);
        SnapshotInstallation.Finish(data, Region);
        AssertInstalled();
    }

    [Fact]
    public void Snapshot_is_not_installed_without_its_record()
    {
        StageAll();
        Assert.Throws<InvalidOperationException>(() => SnapshotInstallation.Finish(_receiver.Engines.Data, Region));
    }

    private static RangeChecksum Checksum(TestStore store)
    {
        using var snapshot = store.Engines.Data.NewSnapshot();
        return snapshot.Checksum("m"u8, "n"u8);
    }

    private void AssertInstalled()
    {
        Assert.Equal(Checksum(_sender), Checksum(_receiver));
        var data = _receiver.Engines.Data;
        Assert.Equal(PeerState.Normal, data.ReadRegionState(Region)?.State);
        Assert.Equal(40ul, data.ReadApplyState(Region)?.AppliedIndex);
        Assert.Equal(6ul, data.ReadApplyState(Region)?.TruncatedState.Term);
        Assert.Null(data.ReadApplyingSnapshot(Region));
        using var snapshot = data.NewSnapshot();
        Assert.Null(snapshot.Get(ColumnFamily.Default, "n old, of the range before"u8));
        Assert.Equal("keep"u8.ToArray(), snapshot.Get(ColumnFamily.Default, "a neighbour"u8));
        Assert.Equal("keep"u8.ToArray(), snapshot.Get(ColumnFamily.Default, "q neighbour"u8));
    }

    private void PutOldRows()
    {
        using var batch = _receiver.Engines.Data.NewBatch();
        batch.PutRegionState(
            new RegionLocalState { State = PeerState.Normal, Region = TestStore.RegionOf(Region, "m", "p") }
        );
        batch.Put(ColumnFamily.Default, "a neighbour"u8, "keep"u8);
        batch.Put(ColumnFamily.Default, "m000"u8, "old"u8);
        batch.Put(ColumnFamily.Default, "m old"u8, "old"u8);
        batch.Put(ColumnFamily.Lock, "m old"u8, "old"u8);
        batch.Put(ColumnFamily.Default, "n old, of the range before"u8, "old"u8);
        batch.Put(ColumnFamily.Default, "q neighbour"u8, "keep"u8);
        _receiver.Engines.Data.Write(batch);
    }

    private void Record() =>
        SnapshotInstallation.Record(
            _receiver.Engines.Data,
            TestStore.RegionOf(Region, "m", "n"),
            new ApplyingSnapshot
            {
                HardState = new HardState
                {
                    Term = 9,
                    Vote = 1,
                    Commit = 40,
                },
                Snapshot = new RaftTruncatedState { Index = 40, Term = 6 },
            }
        );

    private void StageAll()
    {
        using var reader = new RegionSnapshotReader(_sender.Engines.Data, Region);
        Stage(reader, reader.ReadChunk());
    }

    private void Stage(RegionSnapshotReader reader, SstChunk first)
    {
        using var receiver = new SstReceiver(_receiver.Engines.Data.Staging, _folder);
        receiver.Add(first);
        while (!receiver.IsComplete)
            receiver.Add(reader.ReadChunk());
    }
}
