using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Space;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Sst;

namespace TiKvActors.Faults.Disks;

/// <summary>
/// What a replica does to its disk for an import or a snapshot. <see cref="IngestionTests"/> runs these steps in a
/// <see cref="Probe"/>, and again after the power loss.
/// </summary>
internal static class IngestionSteps
{
    public const ulong RegionId = 7;

    /// <summary>The entry that writes the old rows.</summary>
    public const ulong PutIndex = RegionTransitions.InitialLogIndex + 1;

    /// <summary>The entry or snapshot that brings the new rows.</summary>
    public const ulong FilesIndex = PutIndex + 1;

    private const ulong Term = 6;

    private static readonly Region _region = new()
    {
        Id = RegionId,
        RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 },
        Peers =
        {
            new Peer { Id = 8, StoreId = 1 },
        },
    };

    private static readonly ImportedFiles _files = new()
    {
        Term = Term,
        Number = 1,
        Rows = 2,
        RowBytes = 8,
    };
    private static readonly StagingId _upload = StagingId.OfImport(RegionId, _files);

    /// <summary>Runs the steps up to a fail point, prints its name, and waits to be killed.</summary>
    /// <param name="stopAt">The number of the fail point, from 1.</param>
    public static void Run(DataEngine data, bool isSnapshot, int stopAt)
    {
        CreateRegion(data);
        BuildFiles(data);
        if (isSnapshot)
        {
            PutOldRows(data);
            data.Sync();
            ReceiveSnapshot(data);
        }

        var passed = 0;
        data.FailPoints.SetAny(name =>
        {
            passed++;
            if (passed < stopAt)
                return;
            Console.WriteLine(name);
            Thread.Sleep(Timeout.Infinite);
        });
        if (isSnapshot)
            InstallSnapshot(data);
        else
            ApplyLog(data);
    }

    /// <summary>Applies the entries after the applied index, and then deletes their files.</summary>
    public static void ApplyLog(DataEngine data)
    {
        if (AppliedIndex(data) < PutIndex)
            PutOldRows(data);
        if (AppliedIndex(data) < FilesIndex)
        {
            SstIngester.Ingest(data, _upload, _region);
            var ingestion = new AdminRequest { CmdType = AdminCmdType.IngestFiles };
            Apply(data, new RaftCmdRequest { AdminRequest = ingestion }, _files.ToByteString());
        }

        data.Sync();
        data.Staging.Delete(_upload);
    }

    /// <summary>Begins or resumes the installation, unless it is complete.</summary>
    public static void InstallSnapshot(DataEngine data)
    {
        if (AppliedIndex(data) == FilesIndex)
            return;
        var record = new ApplyingSnapshot
        {
            HardState = new HardState { Term = Term, Commit = FilesIndex },
            Snapshot = new RaftTruncatedState { Index = FilesIndex, Term = Term },
            MvccStats = new MvccStats { CountedSince = FilesIndex, StoredRows = _files.Rows },
        };
        if (data.ReadRegionState(RegionId)!.State == PeerState.Normal)
            SnapshotInstallation.Record(data, _region, record);
        SnapshotInstallation.Finish(data, RegionId);
    }

    public static ulong AppliedIndex(DataEngine data) => data.ReadApplyState(RegionId)!.AppliedIndex;

    public static SpaceRange NewSection() =>
        new(RegionId, _region.RegionEpoch.Version, _region.StartKey, _region.EndKey, isNew: false);

    private static void CreateRegion(DataEngine data)
    {
        using var batch = data.NewBatch();
        batch.PutRegionState(new RegionLocalState { Region = _region });
        batch.PutApplyState(RegionId, RegionTransitions.InitialApplyState());
        data.Write(batch);
        data.Sync();
    }

    private static void BuildFiles(DataEngine data)
    {
        using var builder = new SstBuilder(data.Staging, _upload);
        builder.Put(ColumnFamily.Default, "a"u8, "new"u8);
        builder.Put(ColumnFamily.Write, "c"u8, "new"u8);
        builder.Complete();
    }

    private static void ReceiveSnapshot(DataEngine data)
    {
        using var receiver = new SstReceiver(data.Staging, StagingId.OfSnapshot(RegionId, FilesIndex, Term));
        while (!receiver.IsComplete)
            receiver.Add(data.Staging.ReadChunk(_upload, receiver.NextChunk)!);
    }

    /// <summary>Applies the first entry, and saves a size scan of its rows.</summary>
    private static void PutOldRows(DataEngine data)
    {
        Apply(data, new RaftCmdRequest { Requests = { Put("a"), Put("b") } }, ByteString.Empty);
        var section = NewSection();
        var sizeScan = data.Space.SizeScan(
            section.Start,
            section.End,
            expectsCompression: false,
            CancellationToken.None
        );
        section.OnScanned(sizeScan, data.ReadApplyState(RegionId)!.MvccStats);
        SavedSizeScans.Save(data, section);

        static Request Put(string key) =>
            new()
            {
                CmdType = CmdType.Put,
                Put = new PutRequest { Key = ByteString.CopyFromUtf8(key), Value = ByteString.CopyFromUtf8("old") },
            };
    }

    private static void Apply(DataEngine data, RaftCmdRequest command, ByteString context)
    {
        var state = data.ReadApplyState(RegionId)!;
        var self = _region.Peers[0];
        var applier = new RegionApplier(_region, self.Id, self.StoreId, state.AppliedIndex, state.TruncatedState);
        command.Header = new RaftRequestHeader { RegionId = RegionId, RegionEpoch = _region.RegionEpoch };
        var entry = new Entry
        {
            Index = state.AppliedIndex + 1,
            Term = Term,
            Data = RaftCommandCodec.Encode(command),
            Context = context,
        };
        using var batch = new EngineBatch(data);
        applier.Apply([entry], batch, effects: []);
        applier.WriteApplied(batch);
        data.Write((DataBatch)batch.Writes);
    }
}
