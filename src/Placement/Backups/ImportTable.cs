using TiKvActors.Placement.Requests;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Backups;

/// <summary>
/// The unfinished restores and bulk loads. An import's record decides whether its rows become visible: it is either
/// committed or aborted, never both. Records are replaced, not changed, so responses may share them.
/// </summary>
internal sealed class ImportTable
{
    /// <summary>The maximum size of all records together. They have to fit into one response.</summary>
    private const int MaxBytes = 1 << 20;

    /// <summary>
    /// How long a decided import may go without a keepalive, and how often PD tries to finish it afterwards.
    /// </summary>
    private const long FinishMillis = 10_000;

    /// <summary>
    /// How long an import may spend fencing its regions without a keepalive. It has written nothing, but blocks backups
    /// and log backups.
    /// </summary>
    private const long ClosingMillis = 30_000;

    private readonly SortedDictionary<ulong, Import> _imports = [];
    private long _nextFinish;

    /// <summary>The imports, ascending by id.</summary>
    public IReadOnlyCollection<Import> All => _imports.Values;

    public void List(ListImportsRequest request, PdCall<ListImportsResponse> call)
    {
        call.Response.Imports.AddRange(All);
        call.Response.NowMillis = call.Wall;
    }

    public void Begin(BeginImportRequest request, PdCall<ImportResponse> call)
    {
        var import = request.Import;
        if (Validate(import) is { } reason)
        {
            call.FailInvalid(reason);
        }
        else if (_imports.TryGetValue(import.Id, out var existing))
        {
            if (existing.Source == import.Source && existing.Ranges.Equals(import.Ranges))
                call.Response.Import = existing;
            else
                call.Fail(ErrorType.DuplicatedEntry, $"import {import.Id} already exists, with other rows or ranges");
        }
        else if (import.CalculateSize() + All.Sum(i => i.CalculateSize()) > MaxBytes)
        {
            call.FailInvalid("the unfinished imports would have too many ranges: import fewer at a time");
        }
        else if (All.FirstOrDefault(i => Overlap(i, import)) is { } other)
        {
            call.Fail(
                ErrorType.DuplicatedEntry,
                $"the keys overlap those of import {other.Id} ({other.Description}), which has not ended"
            );
        }
        else
        {
            var begun = import.Clone();
            begun.State = ImportState.Closing;
            begun.CommitTs = 0;
            begun.DoneChunks = 0;
            begun.DoneBytes = 0;
            Record(begun, call);
        }
    }

    public void Advance(AdvanceImportRequest request, PdCall<ImportResponse> call)
    {
        if (!Enum.IsDefined(request.State))
        {
            call.FailInvalid($"{(int)request.State} is not a state of an import");
            return;
        }

        if (!_imports.TryGetValue(request.Id, out var import))
            return;
        call.Response.Import = import;
        var changed = import.Clone();
        changed.State = request.State;
        switch (import.State, request.State)
        {
            case (ImportState.Closing, ImportState.Writing) when request.CommitTs == 0 && HasTransactionalKeys(import):
                call.FailInvalid("an import of transactional keys needs a commit timestamp");
                return;
            case (ImportState.Closing, ImportState.Writing):
                changed.CommitTs = request.CommitTs;
                changed.HadNoHistory = request.HadNoHistory;
                break;
            // A keepalive of the client that fences or unfences the regions.
            case (not ImportState.Writing, _) when request.State == import.State:
                changed.ChangedAt = call.Wall;
                break;
            case (ImportState.Writing, ImportState.Writing or ImportState.Committed):
                changed.DoneChunks = Math.Max(import.DoneChunks, request.DoneChunks);
                changed.DoneBytes = Math.Max(import.DoneBytes, request.DoneBytes);
                break;
            case (ImportState.Closing or ImportState.Writing, ImportState.Aborted):
                break;
            default:
                return;
        }

        if (!changed.Equals(import))
            Record(changed, call);
    }

    /// <summary>Commits an import as part of another call, which fails if the import was aborted.</summary>
    public void Commit(ulong id, PdCall call)
    {
        if (_imports.GetValueOrDefault(id) is not { State: ImportState.Writing or ImportState.Committed } import)
        {
            call.FailInvalid($"import {id} is not writing");
            return;
        }

        var committed = new Import(import) { State = ImportState.Committed, ChangedAt = call.Wall };
        call.Events.Add(new ImportChanged { Id = id, Import = committed });
    }

    public void End(EndImportRequest request, PdCall<ImportResponse> call)
    {
        if (!_imports.TryGetValue(request.Id, out var import))
            return;
        if (IsDecided(import))
        {
            call.Events.Add(new ImportChanged { Id = import.Id });
            return;
        }

        call.Response.Import = import;
        call.FailInvalid($"import {import.Id} cannot end before it is committed or aborted");
    }

    /// <summary>Returns cleanup tasks for abandoned imports, except those with rows, which can be resumed.</summary>
    public IReadOnlyList<BackupDirective> TakeOrders(long wall)
    {
        if (wall < _nextFinish)
            return [];
        var orders = All.Where(i => IsAbandoned(i, wall)).Select(i => new FinishImport(i)).ToList();
        if (orders.Count > 0)
            _nextFinish = wall + FinishMillis;
        return orders;
    }

    public void Apply(ImportChanged changed)
    {
        if (changed.Import is { } import)
            _imports[changed.Id] = import;
        else
            _imports.Remove(changed.Id);
    }

    private static void Record(Import import, PdCall<ImportResponse> call)
    {
        import.ChangedAt = call.Wall;
        call.Response.Import = import;
        call.Events.Add(new ImportChanged { Id = import.Id, Import = import });
    }

    private static bool IsAbandoned(Import import, long wall) =>
        import.State != ImportState.Writing
        && wall - import.ChangedAt >= (IsDecided(import) ? FinishMillis : ClosingMillis);

    private static bool IsDecided(Import import) => import.State is ImportState.Committed or ImportState.Aborted;

    private static bool HasTransactionalKeys(Import import) => import.Ranges.Any(r => r.Kind == KeyKind.Transactional);

    private static bool Overlap(Import left, Import right) =>
        left.Ranges.Any(l =>
            right.Ranges.Any(r => l.Kind == r.Kind && KeyRanges.Overlaps(l.StartKey, l.EndKey, r.StartKey, r.EndKey))
        );

    private static string? Validate(Import? import)
    {
        if (import is not { Id: not 0 })
            return "an import needs an id";
        if (import.Ranges.Count == 0)
            return "an import needs a range";
        if (import.Ranges.Any(r => r.Kind is not (KeyKind.Raw or KeyKind.Transactional)))
            return "each range of an import must be raw or transactional";
        return import.Ranges.Any(r => !r.EndKey.IsEmpty && KeyRanges.Compare(r.StartKey, r.EndKey) >= 0)
            ? "each range of an import must end after its start"
            : null;
    }
}
