using Google.Protobuf;
using TiKvActors.Backup.Format;
using TiKvActors.Client;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Backup.Cluster;

/// <summary>
/// A range of the transactional keys outside all keyspaces. TiKV's clients write there by default, whereas our tools
/// look in the keyspace DEFAULT.
/// </summary>
internal sealed class KeysWithoutKeyspace(BulkClient cluster, TikvBytes start, TikvBytes end)
{
    public const string Hint =
        "keyspace DEFAULT has no such keys, but a client without a keyspace has written some: "
        + $"use --keyspace {KeyspaceKeys.NoKeyspace}";

    public const string LeftOut =
        "warning: a client without a keyspace has keys in this range too, which are left out: "
        + $"for those, use --keyspace {KeyspaceKeys.NoKeyspace}";

    private readonly List<RowRange> _ranges = KeyspaceKeys
        .PartsOutside(ByteString.CopyFrom(start.Span), ByteString.CopyFrom(end.Span))
        .ConvertAll(part => new RowRange(KeyKind.Transactional, null, ByteString.Empty, part.Start, part.End));

    /// <exception cref="InvalidRequestException">The range can have no such keys.</exception>
    public List<RowRange> ToRanges() =>
        _ranges.Count > 0
            ? _ranges
            : throw new InvalidRequestException("all keys of the range are reserved for keyspaces");

    /// <summary>Returns whether the user looks in DEFAULT, and the range has keys only outside keyspaces.</summary>
    /// <param name="keyspace">The keyspace that the user has named; null for DEFAULT.</param>
    /// <param name="kinds">The kinds of keys that the user looks for.</param>
    /// <param name="timestamps">A key counts if it exists at one of these.</param>
    public async Task<bool> AreOverlookedAsync(
        string? keyspace,
        KeyKinds kinds,
        ulong[] timestamps,
        CancellationToken cancellation
    )
    {
        if (!IsDefault(keyspace))
            return false;
        var inDefault = new[] { KeyKind.Raw, KeyKind.Transactional }
            .Select(kind => RowRange.Of(cluster.KeysOf(kind), "DEFAULT", start, end))
            .Where(range => range.IsOf(kinds));
        return !await AnyAsync(inDefault, timestamps, cancellation)
            && await AnyAsync(_ranges, timestamps, cancellation);
    }

    /// <summary>Like <see cref="AreOverlookedAsync"/>, but whether or not DEFAULT has keys in the range.</summary>
    public async Task<bool> AreLeftOutAsync(string? keyspace, ulong[] timestamps, CancellationToken cancellation) =>
        IsDefault(keyspace) && await AnyAsync(_ranges, timestamps, cancellation);

    private bool IsDefault(string? keyspace) =>
        cluster.ApiVersion == APIVersion.V2 && keyspace is null or "DEFAULT" or "0";

    private ValueTask<bool> AnyAsync(
        IEnumerable<RowRange> ranges,
        ulong[] timestamps,
        CancellationToken cancellation
    ) =>
        ranges
            .SelectMany(range => timestamps.Select(timestamp => (Range: range, Timestamp: timestamp)))
            .ToAsyncEnumerable()
            .AnyAsync((read, token) => HasKeysAsync(read.Range, read.Timestamp, token), cancellation);

    private async ValueTask<bool> HasKeysAsync(RowRange range, ulong timestamp, CancellationToken cancellation)
    {
        var router = cluster.RouterOf(range);
        try
        {
            for (var rest = range; rest is not null; )
            {
                var request = new ExportRowsRequest
                {
                    Space = rest.ToSpace(),
                    StartKey = rest.Start,
                    EndKey = rest.End,
                    Version = timestamp,
                    PageBytes = 1,
                    ChecksumOnly = true,
                };
                var call = cluster.Start($"looking for {rest}", cancellation);
                var page = await router.SendAsync<ExportRowsResponse>(call, rest.Start, request.Clone);
                if (page.Error is { } error)
                    throw KeyErrorConverter.ToException(error, call, cluster.Connection.TxnKeys);
                // A lock counts as a key, so that the search never waits for a transaction.
                if (page.RowCount > 0 || page.Locks.Count > 0)
                    return true;
                rest = rest.After(page.EndKey);
            }

            return false;
        }
        catch (ServerErrorException e) when (e.ClosedBy is not null)
        {
            // An import or a flashback is writing keys there.
            return true;
        }
    }
}
