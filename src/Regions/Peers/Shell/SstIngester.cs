using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Apply;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Sst;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>
/// Passes committed entries to the applier, and ingests their SST files first (docs/internals/sst-files.md). That
/// reads every byte, so a worker does it: only this region waits, not the applier's other regions.
/// </summary>
internal sealed class SstIngester(PeerContext context, Replica replica, IPeerApplier applier, IPeerWorkers workers)
{
    public sealed record Ingested;

    /// <summary>An entry whose files are not ingested yet, and all entries after it.</summary>
    private readonly List<Entry> _held = [];

    private bool _isIngesting;

    public bool HoldsEntries => _held.Count > 0;

    /// <summary>Checks and ingests the files of a region's next entry. Blocks on disk I/O.</summary>
    /// <exception cref="DamagedFileException">A file is damaged or missing. Nothing was ingested.</exception>
    public static void Ingest(IDataEngine engine, StagingId folder, Protocol.Metapb.Region region)
    {
        // Ingested rows survive a power failure. Earlier entries must not be applied again over them.
        engine.Sync();
        engine.Staging.Ingest(folder, region);
    }

    /// <inheritdoc cref="IPeerApplier.Apply"/>
    public void Apply(IReadOnlyList<Entry> entries, bool isAwaited)
    {
        if (HoldsEntries)
        {
            _held.AddRange(entries);
        }
        else if (entries.Any(HasFiles))
        {
            _held.AddRange(entries);
            Release(settled: 0);
        }
        else
        {
            applier.Apply(entries, isAwaited);
        }
    }

    /// <summary>Starts the next ingestion if the applier has written all entries before it.</summary>
    public void BeginIfDue()
    {
        if (!HoldsEntries || _isIngesting || replica.State is PeerState.Applying or PeerState.Tombstone)
            return;
        var entry = _held[0];
        if (entry.Index != replica.AppliedIndex + 1)
            return;
        if (RegionApplier.RefusesFiles(replica.Region, RaftCommandCodec.Decode(entry.Data.Span)))
        {
            Release(settled: 1);
            return;
        }

        _isIngesting = true;
        var engine = context.Engine;
        var region = replica.Region;
        var folder = StagingId.OfImport(context.RegionId, RaftCommandCodec.FilesOf(entry)!);
        // Slow jobs run in order, so this one ends before the peer is restarted, destroyed or given a snapshot.
        workers.RunSlow("ingesting imported files", () =>
        {
            try
            {
                Ingest(engine, folder, region);
                return new Ingested();
            }
            catch (DamagedFileException damage)
            {
                return new PeerMessage.ApplyFailed(damage);
            }
        });
    }

    public void OnIngested()
    {
        _isIngesting = false;
        Release(settled: 1);
    }

    /// <summary>Discards the entries, because a snapshot replaces them.</summary>
    public void Clear()
    {
        _held.Clear();
        _isIngesting = false;
    }

    /// <summary>Forwards the entries up to the next one that has to wait for its files.</summary>
    /// <param name="settled">The number of entries at the front whose files are ingested or refused.</param>
    private void Release(int settled)
    {
        var next = _held.FindIndex(settled, HasFiles);
        var count = next < 0 ? _held.Count : next;
        applier.Apply(_held.GetRange(0, count), isAwaited: true);
        _held.RemoveRange(0, count);
        BeginIfDue();
    }

    private static bool HasFiles(Entry entry) => RaftCommandCodec.FilesOf(entry) is not null;
}
