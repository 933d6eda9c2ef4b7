using System.Diagnostics;
using TiKvActors.Backup.Format;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Cluster;

/// <summary>
/// Reads the rows of a range page by page, and resolves the locks that it encounters. Not thread-safe.
/// </summary>
/// <param name="template">The fields that all requests have in common.</param>
/// <param name="followers">
/// Chooses the replicas for a backup, which also reads the raw pages of each region from one snapshot.
/// </param>
internal sealed class PagedRowReader(
    BulkClient cluster,
    RowRange range,
    ExportRowsRequest template,
    FollowerSelector? followers = null
)
{
    /// <summary>
    /// Raw keys that expire within this time are not compared, because a store may drop them before it is asked.
    /// </summary>
    private static readonly TimeSpan _expiryMargin = TimeSpan.FromMinutes(2);

    private readonly BypassedLocks _passed = new();

    /// <summary>Runs while the reader is stuck at a lock.</summary>
    private readonly Stopwatch _blocked = new();

    private ulong _snapshotId;
    private bool _continues;

    /// <summary>The keys that are not read yet; null at the end.</summary>
    public RowRange? Rest { get; private set; } = range;

    /// <summary>
    /// Computes the checksums of packed rows, and of the rows that the cluster has in their range, both without those
    /// that expire soon.
    /// </summary>
    /// <param name="importId">The import that has fenced the range; 0 if none.</param>
    public static async Task<(RowsChecksum Expected, RowsChecksum Found)> CompareAsync(
        BulkClient cluster,
        RowRange range,
        ReadOnlyMemory<byte> rows,
        ulong importId,
        CancellationToken cancellation
    )
    {
        var now = await cluster.TimestampAsync(cancellation);
        var aliveAt =
            range.Kind == KeyKind.Raw
                ? ((await cluster.ClockAsync(cancellation)).Time + _expiryMargin).ToUnixTimeMilliseconds()
                : 0;
        var reader = new PagedRowReader(
            cluster,
            range,
            new ExportRowsRequest
            {
                Version = now,
                AliveAt = aliveAt,
                ImportId = importId,
                ChecksumOnly = true,
                PageBytes = uint.MaxValue,
            }
        );
        var found = default(RowsChecksum);
        while (reader.Rest is not null)
            found += RowsChecksum.Of(await reader.ReadAsync(cancellation));
        return (RowsChecksum.Of(rows.Span, aliveAt), found);
    }

    /// <summary>
    /// Returns the next page. After a page with <see cref="ExportRowsResponse.SnapshotLost"/>, the reader is useless.
    /// </summary>
    public async Task<ExportRowsResponse> ReadAsync(CancellationToken cancellation)
    {
        var rest = Rest ?? throw new InvalidOperationException("all pages are read");
        var call = cluster.Start($"reading {rest}", cancellation);
        var router = cluster.RouterOf(rest);
        while (true)
        {
            var page = await router.SendAsync<ExportRowsResponse>(
                call,
                rest.Start,
                () => NewRequest(router, rest),
                followers
            );
            followers?.Answered();
            if (page.Error is { } error)
                throw KeyErrorConverter.ToException(error, call, cluster.Connection.TxnKeys);
            if (page.Locks.Count > 0)
                await ResolveAsync(call, page);
            // Waiting for the same lock again counts against the timeout of the same call.
            if (page.Locks.Count > 0 && page.EndKey == rest.Start)
            {
                _blocked.Start();
                continue;
            }

            _blocked.Stop();
            if (!page.SnapshotLost)
            {
                Rest = rest.After(page.EndKey);
                _continues = page.HasMore;
            }
            return page;
        }
    }

    /// <summary>
    /// Resolves the locks of a page. A backup that has waited for half of its timeout aborts their transactions.
    /// Otherwise a long-lived lock in one keyspace would make every backup of the cluster fail.
    /// </summary>
    private Task ResolveAsync(Call call, ExportRowsResponse page) =>
        followers is not null && _blocked.IsRunning && _blocked.Elapsed > cluster.Timeout / 2
            ? cluster.Locks.AbortAsync(call, page.Locks)
            : cluster.Locks.ResolveForReadAsync(call, page.Locks, template.Version, _passed);

    private ExportRowsRequest NewRequest(RegionRouter router, RowRange rest)
    {
        var request = new ExportRowsRequest(template)
        {
            Context = router.NewContext(),
            Space = rest.ToSpace(),
            StartKey = rest.Start,
            EndKey = rest.End,
        };
        _passed.AddTo(request.Context);
        if (followers is null || rest.Kind != KeyKind.Raw)
            return request;
        // Each attempt at a first page has its own id, because an attempt without a response may have pinned another
        // snapshot.
        if (!_continues)
            _snapshotId = (ulong)Random.Shared.NextInt64(1, long.MaxValue);
        request.SnapshotId = _snapshotId;
        request.Continues = _continues;
        return request;
    }
}
