using Google.Protobuf;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Imports;
using TiKvActors.Client;
using TiKvActors.Client.Watches;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Logs;

/// <summary>
/// The uncommitted imports whose ranges a log backup task doesn't watch, because they would block its checkpoint
/// (docs/internals/backup.md). Not thread-safe.
/// </summary>
internal sealed class PendingImports(BulkClient cluster, WatchedKeys keys)
{
    private const int PageBytes = 1 << 20;

    private readonly ImportRecords _records = new(cluster);

    private readonly List<RowRange> _ranges =
    [
        .. keys.Ranges.Select(range => new RowRange(
            KeyKind.Transactional,
            null,
            ByteString.Empty,
            range.Start,
            range.End
        )),
    ];

    /// <summary>Why the task needs a new watch.</summary>
    public enum Change
    {
        None,

        /// <summary>The watch has reached a new import.</summary>
        Begun,

        /// <summary>
        /// A range that the watch omits may be unfenced. So its progress marks are no longer valid checkpoints.
        /// </summary>
        Ended,
    }

    public List<Import> All { get; private set; } = [];

    public WatchedKeys KeysToWatch =>
        keys with
        {
            Ranges = [.. Outside(All).Select(range => (range.Start, range.End))],
        };

    /// <summary>Chooses the imports for a watch that begins now.</summary>
    public async Task BeginAsync(CancellationToken cancellation) =>
        All.AddRange(FindNew(await ListAsync(cancellation), ulong.MaxValue));

    /// <summary>
    /// Chooses the imports for a watch from a checkpoint, and writes the rows of those that have ended since.
    /// </summary>
    /// <exception cref="HistoryLostException">These rows cannot be read any more.</exception>
    public async Task ResumeAsync(
        ulong checkpoint,
        IReadOnlyList<Import> pending,
        BackupLogWriter writer,
        CancellationToken cancellation
    )
    {
        All = await _records.WaitUntilWritingAsync(import => Has(pending, import), cancellation);
        // The watch itself finds rows with a later timestamp.
        var ended = ImportRecords
            .RangesOf(pending.Where(import => !Has(All, import) && import.CommitTs <= checkpoint))
            .ToList();
        try
        {
            foreach (var range in _ranges.SelectMany(range => range.Within(ended)))
                await CopyAsync(range, checkpoint + 1, writer, cancellation);
        }
        catch (SnapshotTooOldException e)
        {
            throw HistoryLostException.After(checkpoint, e.Message);
        }

        All.AddRange(FindNew(await ListAsync(cancellation), checkpoint));
    }

    /// <param name="mark">A progress mark that the watch has delivered.</param>
    public async Task<Change> CheckAsync(ulong mark, CancellationToken cancellation)
    {
        var writing = await ListAsync(cancellation);
        if (!All.TrueForAll(import => Has(writing, import)))
            return Change.Ended;
        return FindNew(writing, mark).Count > 0 ? Change.Begun : Change.None;
    }

    private static bool Has(IEnumerable<Import> imports, Import import) => imports.Any(other => other.Id == import.Id);

    private async Task<List<Import>> ListAsync(CancellationToken cancellation) =>
        [
            .. (await _records.ListAsync(cancellation)).Where(i =>
                i.State == ImportState.Writing && ImportRecords.Overlaps(i, _ranges)
            ),
        ];

    /// <summary>
    /// Returns the further imports whose ranges have no changes after a mark; none if nothing would be left to watch.
    /// </summary>
    private List<Import> FindNew(List<Import> writing, ulong mark)
    {
        var found = writing.FindAll(import => !Has(All, import) && import.Id - 1 <= mark);
        return Outside([.. All, .. found]).Any() ? found : [];
    }

    private IEnumerable<RowRange> Outside(List<Import> imports) =>
        _ranges.SelectMany(range => range.Outside(ImportRecords.RangesOf(imports)));

    private async Task CopyAsync(
        RowRange range,
        ulong timestamp,
        BackupLogWriter writer,
        CancellationToken cancellation
    )
    {
        var reader = new PagedRowReader(
            cluster,
            range,
            new ExportRowsRequest { Version = timestamp, PageBytes = PageBytes },
            new FollowerSelector(cluster.Connection.Environment.NextRandom, ownStoreId: 0)
        );
        while (reader.Rest is not null)
        {
            var page = await reader.ReadAsync(cancellation);
            var puts = new List<KeyChange>();
            foreach (var row in PackedRow.All(page.Rows.Span))
                puts.Add(
                    new KeyChange(ChangeKind.Put, row.Key.ToArray(), row.Value.ToArray())
                    {
                        CommitTimestamp = timestamp,
                    }
                );
            await writer.AppendAsync(puts, cancellation);
        }
    }
}
