using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Backup.Imports;

/// <summary>
/// Keeps PD's records of imports, and fences and unfences regions accordingly. PD alone decides between commit and
/// abort.
/// </summary>
internal sealed class ImportRecords(BulkClient cluster)
{
    /// <summary>
    /// The keepalive interval of a client that fences or unfences regions. Keepalives stop PD from taking the import
    /// over.
    /// </summary>
    public static readonly TimeSpan KeepaliveInterval = TimeSpan.FromSeconds(3);

    public async Task<IReadOnlyList<Import>> ListAsync(CancellationToken cancellation) =>
        (
            await cluster.AskPdAsync<ListImportsResponse>(
                "listing the imports",
                () => new ListImportsRequest(),
                cancellation
            )
        ).Imports;

    public async Task<Import?> FindOverlappingAsync(IReadOnlyList<RowRange> ranges, CancellationToken cancellation) =>
        (await ListAsync(cancellation)).FirstOrDefault(import => Overlaps(import, ranges));

    /// <summary>
    /// Waits until none of the given imports is fencing or unfencing its regions, and returns those that are writing.
    /// </summary>
    public async Task<List<Import>> WaitUntilWritingAsync(Func<Import, bool> matters, CancellationToken cancellation)
    {
        var call = cluster.Start("waiting for an import", cancellation);
        while (true)
        {
            var imports = (await ListAsync(cancellation)).Where(matters).ToList();
            if (imports.Find(import => import.State != ImportState.Writing) is not { } changing)
                return imports;
            call.Failed(
                FailureKind.Other,
                $"import {changing.Id} ({changing.Description}) is closing or opening its regions"
            );
            await call.PauseAsync(BackoffKind.NotReady);
        }
    }

    public static IEnumerable<RowRange> RangesOf(params IEnumerable<Import> imports) =>
        imports.SelectMany(import => import.Ranges).Select(RowRange.Of);

    public static bool Overlaps(Import import, IReadOnlyList<RowRange> ranges) =>
        RangesOf(import).Any(own => ranges.Any(own.Overlaps));

    public static BackupException InTheWay(Import import) =>
        new(
            $"import {import.Id} ({import.Description}) has closed these keys: "
                + $"let it finish, or undo it with tkv ctl import abort {import.Id}"
        );

    public async Task<Import> BeginAsync(ImportPlan plan, CancellationToken cancellation)
    {
        var import = new Import
        {
            Id = await cluster.TimestampAsync(cancellation),
            Description = plan.Description,
            Source = plan.Source,
            Ranges =
            {
                plan
                    .Ranges.Select(r => new ImportRange
                    {
                        Kind = r.Kind,
                        StartKey = r.Start,
                        EndKey = r.End,
                    })
                    .Distinct(),
            },
            TotalBytes = (ulong)plan.Samples.Sum(sample => sample.Bytes),
        };
        await cluster.AskPdAsync<ImportResponse>(
            "beginning the import",
            () => new BeginImportRequest { Import = import },
            cancellation
        );
        return import;
    }

    /// <returns>
    /// The record after the request, which may have another state than the requested one; null if the import has ended.
    /// </returns>
    public async Task<Import?> AdvanceAsync(AdvanceImportRequest request, CancellationToken cancellation) =>
        (await cluster.AskPdAsync<ImportResponse>($"updating import {request.Id}", request.Clone, cancellation)).Import;

    /// <summary>Aborts an import unless it is committed, and finishes it either way.</summary>
    /// <returns>The last record; null if there is no such import.</returns>
    public async Task<Import?> AbortAsync(ulong id, CancellationToken cancellation) =>
        await AdvanceAsync(new AdvanceImportRequest { Id = id, State = ImportState.Aborted }, cancellation)
            is { } import
            ? await FinishAsync(import, cancellation)
            : null;

    public Task CloseAsync(Import import, CancellationToken cancellation) =>
        FenceAsync(import, Fence.Types.Change.Close, keepsHistory: false, cancellation);

    /// <summary>
    /// Unfences the regions of an import that is committed or aborted, and removes its record, which it returns.
    /// </summary>
    public async Task<Import> FinishAsync(Import import, CancellationToken cancellation)
    {
        var change = import switch
        {
            // An import without a commit timestamp wrote nothing. Clearing its range could delete clients' keys.
            { State: ImportState.Committed } or { State: ImportState.Aborted, CommitTs: 0 } => Fence.Types.Change.Open,
            { State: ImportState.Aborted } => Fence.Types.Change.Discard,
            _ => throw new InvalidOperationException($"import {import.Id} is neither committed nor aborted"),
        };
        // Once GC has passed the import's id, no flashback can use the older versions.
        var keepsHistory =
            change == Fence.Types.Change.Discard
            && !import.HadNoHistory
            && (await cluster.Admin.Gc.GetStateAsync(cancellation)).TxnSafePoint < import.Id;
        var keepalive = new AdvanceImportRequest { Id = import.Id, State = import.State };
        await Concurrently.KeepAliveAsync(
            stop => FenceAsync(import, change, keepsHistory, stop),
            KeepaliveInterval,
            () => AdvanceAsync(keepalive, cancellation),
            cancellation
        );
        await cluster.AskPdAsync<ImportResponse>(
            $"ending import {import.Id}",
            () => new EndImportRequest { Id = import.Id },
            cancellation
        );
        return import;
    }

    private Task FenceAsync(
        Import import,
        Fence.Types.Change change,
        bool keepsHistory,
        CancellationToken cancellation
    ) =>
        cluster.SendToRegionsAsync(
            change == Fence.Types.Change.Close ? "closing a region" : "opening a region",
            RangesOf(import),
            range => new FenceRegionRequest
            {
                Kind = range.Kind,
                KeepsHistory = keepsHistory,
                Fence = new Fence
                {
                    ImportId = import.Id,
                    Change = change,
                    HadNoHistory = import.HadNoHistory,
                },
            },
            isExclusive: change == Fence.Types.Change.Close,
            cancellation
        );
}
