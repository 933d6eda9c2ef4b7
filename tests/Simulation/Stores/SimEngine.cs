using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage;
using TiKvActors.Storage.Caching;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Sst;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// A data engine that was opened on a <see cref="DataDisk"/>. It throws on each use after its process has exited.
/// </summary>
internal sealed class SimEngine(DataDisk disk, FailPoints failPoints, StoreCluster cluster) : IDataEngine
{
    /// <summary>Snapshots may outlive their process.</summary>
    ~SimEngine() => Records.Dispose();

    /// <summary>Holds about 20 records, so that it also evicts.</summary>
    public RecordCache Records { get; } = new(capacityBytes: 3 << 10, reserve: _ => { });

    public FailPoints FailPoints => failPoints;

    public Staging Staging { get; } = new(disk.Staging, failPoints, cluster.ChunkBytes);

    public bool IsClosed { get; set; }

    /// <summary>
    /// Called after each batch, with the regions whose applied index or state it changed, and with the values of the
    /// raw rows that it wrote.
    /// </summary>
    public Action<IReadOnlyList<ulong>, IReadOnlyList<byte[]>>? Written { get; set; }

    /// <summary>Is shown each write record and each state of a region.</summary>
    public WatchRun? Watches { get; init; }

    public IDataBatch NewBatch() => new Batch();

    public void Write(IDataBatch batch)
    {
        CheckOpen();
        failPoints.Hit(FailPoints.DataWrite);
        var ops = ((Batch)batch).Ops;
        var state = disk.State;
        foreach (var op in ops)
        {
            state = op.Change(state);
            if (op.RecordKey is { } key)
                Watches?.ObserveRecord(key, state);
            else if (Watches is not null && state.Regions.GetValueOrDefault(op.RegionId) is { } local)
                Watches.ObserveRegion(local.Region);
        }

        using (Records.BeginChange(((Batch)batch).Changes))
            disk.Write(state);
        Written?.Invoke(
            [.. ops.Where(o => o.RegionId != 0).Select(o => o.RegionId).Distinct()],
            [.. ops.Where(o => o.Put is not null).Select(o => o.Put!)]
        );
        failPoints.Hit(FailPoints.DataWritten);
    }

    public void Sync()
    {
        CheckOpen();
        failPoints.Hit(FailPoints.DataSync);
        disk.Sync();
    }

    public IDataSnapshot NewSnapshot()
    {
        CheckOpen();
        return new CheckedCacheSnapshot(disk.State, this, cluster);
    }

    public RegionLocalState? ReadRegionState(ulong regionId) => Read().Regions.GetValueOrDefault(regionId);

    public RaftApplyState? ReadApplyState(ulong regionId) => Read().Applied.GetValueOrDefault(regionId);

    public ApplyingSnapshot? ReadApplyingSnapshot(ulong regionId) => Read().Applying.GetValueOrDefault(regionId);

    public IReadOnlyList<RegionLocalState> ReadRegionStates() => [.. Read().Regions.Values];

    private DataState Read()
    {
        CheckOpen();
        return disk.State;
    }

    private void CheckOpen()
    {
        if (IsClosed)
            throw new ObjectDisposedException("the data engine of an ended process");
    }

    /// <param name="RegionId">The region whose applied index or state is changed; 0 if none.</param>
    /// <param name="Put">The value of a raw row.</param>
    private readonly record struct Op(
        Func<DataState, DataState> Change,
        ulong RegionId,
        byte[]? Put = null,
        ByteString? RecordKey = null
    );

    private sealed class Batch : IDataBatch
    {
        private readonly Stack<(int Count, long Bytes)> _savePoints = new();

        public List<Op> Ops { get; } = [];

        public ChangedRows Changes { get; } = new();

        public long PutBytes { get; private set; }

        public void Put(
            ColumnFamily family,
            ReadOnlySpan<byte> regionKey,
            ReadOnlySpan<byte> value,
            NewVersion? version
        )
        {
            var key = ByteString.CopyFrom(regionKey);
            var bytes = value.ToArray();
            Ops.Add(
                new Op(
                    s => s.With(family, s[family].With(key, bytes)),
                    0,
                    KeySpace.IsRaw(key) ? bytes : null,
                    family == ColumnFamily.Write ? key : null
                )
            );
            Changes.Add(family, regionKey, version);
            PutBytes += regionKey.Length + value.Length;
        }

        public void Delete(ColumnFamily family, ReadOnlySpan<byte> regionKey)
        {
            var key = ByteString.CopyFrom(regionKey);
            Ops.Add(new Op(s => s.With(family, s[family].Without(key)), 0));
            Changes.Add(family, regionKey);
        }

        public void DeleteRange(ColumnFamily family, ReadOnlySpan<byte> start, ReadOnlySpan<byte> end)
        {
            var from = start.ToArray();
            var to = end.ToArray();
            if (to.Length > 0 && from.AsSpan().SequenceCompareTo(to) > 0)
                throw new ArgumentException("inverted range", nameof(end));
            Ops.Add(new Op(s => s.With(family, s[family].Without(from, to)), 0));
            Changes.AddRange(family, start, end);
        }

        public void PutRegionState(RegionLocalState state) =>
            Ops.Add(new Op(s => s with { Regions = s.Regions.SetItem(state.Region.Id, state) }, state.Region.Id));

        public void PutApplyState(ulong regionId, RaftApplyState state) =>
            Ops.Add(new Op(s => s with { Applied = s.Applied.SetItem(regionId, state) }, regionId));

        public void PutApplyingSnapshot(ulong regionId, ApplyingSnapshot snapshot) =>
            Ops.Add(new Op(s => s with { Applying = s.Applying.SetItem(regionId, snapshot) }, 0));

        public void DeleteApplyingSnapshot(ulong regionId) =>
            Ops.Add(new Op(s => s with { Applying = s.Applying.Remove(regionId) }, 0));

        public void DeleteApplyState(ulong regionId) =>
            Ops.Add(new Op(s => s with { Applied = s.Applied.Remove(regionId) }, 0));

        public void SetSavePoint() => _savePoints.Push((Ops.Count, PutBytes));

        public void RollbackToSavePoint()
        {
            var (count, bytes) = _savePoints.Pop();
            Changes.DiscardVersions();
            Ops.RemoveRange(count, Ops.Count - count);
            PutBytes = bytes;
        }

        public void PopSavePoint() => _savePoints.Pop();

        public void Clear()
        {
            Ops.Clear();
            Changes.Clear();
            PutBytes = 0;
        }

        public void Dispose() { }
    }
}
