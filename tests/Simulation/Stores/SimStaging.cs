using System.Buffers;
using System.Runtime.InteropServices;
using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Storage;
using TiKvActors.Storage.Caching;
using TiKvActors.Storage.Sst;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// The directory staging/ on a <see cref="DataDisk"/>. Its SST files are packed rows. A power failure removes what is
/// not synced, and may bring deleted directories back.
/// </summary>
internal sealed class SimStaging(DataDisk disk) : IStagingDisk
{
    private const int SstFileBytes = 1000;

    private readonly OrderedDictionary<StagingId, Folder> _folders = [];
    private readonly OrderedDictionary<StagingId, Folder> _deleted = [];

    /// <summary>Reports violations.</summary>
    public Action<bool, Func<string>> Check { get; set; } = World.Check;

    /// <summary>The cache of the engine that is open; null if none.</summary>
    public RecordCache? Records { get; set; }

    public IReadOnlyList<StagingId> ListFolders() => [.. _folders.Keys];

    public void CreateFolder(StagingId folder)
    {
        Check(
            folder.Kind != StagingKind.Snapshot
                || disk.State.Regions.GetValueOrDefault(folder.RegionId)?.State != PeerState.Applying,
            () => $"snapshot {folder} is being staged, and the one that is being installed is deleted"
        );
        _folders.Add(folder, new Folder());
    }

    public void DeleteFolder(StagingId folder)
    {
        if (_folders.Remove(folder, out var deleted))
            _deleted[folder] = deleted;
    }

    public long? LengthOf(StagingId folder, string name) =>
        _folders.GetValueOrDefault(folder)?.Files.GetValueOrDefault(name)?.Count;

    public void Read(StagingId folder, string name, long offset, Span<byte> buffer) =>
        BytesOf(folder, name).Slice((int)offset, buffer.Length).CopyTo(buffer);

    public void Append(StagingId folder, string name, ReadOnlySpan<byte> bytes, bool sync)
    {
        var found = Find(folder);
        found.Files.TryAdd(name, []);
        found.Files[name].AddRange(bytes);
        if (sync)
            found.SyncedBytes[name] = found.Files[name].Count;
    }

    public void SyncFolder(StagingId folder) => Find(folder).IsSynced = true;

    public ISstWriter CreateTable(StagingId folder, string name, ColumnFamily family) =>
        new SstWriter(this, folder, name);

    public void Ingest(StagingId folder, IEnumerable<string> names, ColumnFamily family, Protocol.Metapb.Region region)
    {
        var rows = new List<KeyValue>();
        foreach (var name in names)
        {
            foreach (var row in PackedRow.All(BytesOf(folder, name)))
                rows.Add(new KeyValue { Key = ByteString.CopyFrom(row.Key), Value = ByteString.CopyFrom(row.Value) });
        }

        Check(rows.TrueForAll(row => KeyRanges.Contains(region, row.Key)), () =>
            $"{folder} has rows outside its region"
        );
        using (Records?.BeginChange(ChangedRows.In(family, region)))
            disk.Ingest(family, rows);
    }

    public void Kill() => _deleted.Clear();

    public void LosePower(World world)
    {
        foreach (var (id, folder) in _deleted)
        {
            if (_folders.ContainsKey(id) || !world.Chance(0.3))
                continue;
            _folders.Add(id, folder);
            world.Coverage.Count("disk: deleted staging folder comes back");
        }

        _deleted.Clear();
        foreach (var folder in _folders.Values)
        {
            foreach (var (name, bytes) in folder.Files)
                CollectionsMarshal.SetCount(bytes, folder.SyncedBytes.GetValueOrDefault(name));
            if (!folder.IsSynced)
                folder.Files.Clear();
        }
    }

    private Span<byte> BytesOf(StagingId folder, string name) => CollectionsMarshal.AsSpan(Find(folder).Files[name]);

    private Folder Find(StagingId folder)
    {
        Check(folder.Kind == StagingKind.Import || _folders.ContainsKey(folder), () =>
            $"snapshot {folder} was deleted while it is in use"
        );
        return _folders.GetValueOrDefault(folder) ?? throw new DirectoryNotFoundException($"staging/{folder}");
    }

    private sealed class Folder
    {
        public Dictionary<string, List<byte>> Files { get; } = [];

        public Dictionary<string, int> SyncedBytes { get; } = [];

        public bool IsSynced { get; set; }
    }

    private sealed class SstWriter(SimStaging staging, StagingId folder, string name) : ISstWriter
    {
        public bool IsFull => staging.LengthOf(folder, name) >= SstFileBytes;

        public void Put(ReadOnlySpan<byte> regionKey, ReadOnlySpan<byte> value) =>
            staging.Append(
                folder,
                name,
                PackedRow.Write(new ArrayBufferWriter<byte>(), regionKey, value, validUntil: 0).Bytes,
                sync: false
            );

        public void Finish() => staging.Append(folder, name, [], sync: true);

        public void Dispose() { }
    }
}
