using System.Runtime.CompilerServices;
using TiKvActors.Client.Transactions;

namespace TiKvActors.Client;

public sealed partial class Transaction
{
    /// <summary>
    /// Reads the value of a key, as the transaction has written or locked it; any other key is read from the transaction's snapshot.
    /// </summary>
    /// <returns>Null if the key is absent.</returns>
    /// <inheritdoc cref="Snapshot.GetAsync"/>
    public async Task<byte[]?> GetAsync(ReadOnlyMemory<byte> key, CancellationToken cancellation = default)
    {
        ThrowIfEnded();
        return _writes.Find(_cluster.RequestKey(key)) is { } own && own.TryRead(out var value)
            ? value?.ToByteArray()
            : await _snapshot.GetAsync(key, cancellation).ConfigureAwait(false);
    }

    /// <summary>Reads the values of several keys. See <see cref="GetAsync"/>.</summary>
    /// <inheritdoc cref="Snapshot.BatchGetAsync"/>
    public async Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        IReadOnlyList<ReadOnlyMemory<byte>> keys, CancellationToken cancellation = default)
    {
        ThrowIfEnded();
        var values = new byte[]?[keys.Count];
        var others = new List<int>();
        for (var i = 0; i < keys.Count; i++)
        {
            if (_writes.Find(_cluster.RequestKey(keys[i])) is { } own && own.TryRead(out var value))
                values[i] = value?.ToByteArray();
            else
                others.Add(i);
        }

        if (others.Count == 0)
            return values;
        var read = await _snapshot.BatchGetAsync([.. others.Select(i => keys[i])], cancellation).ConfigureAwait(false);
        for (var i = 0; i < others.Count; i++)
            values[others[i]] = read[i];
        return values;
    }

    /// <summary>
    /// Returns the pairs in [start, end) in key order, including the transaction's own writes. An empty bound means no limit. Writes that
    /// the transaction makes during the scan may be missing from the result.
    /// </summary>
    /// <inheritdoc cref="Snapshot.ScanAsync"/>
    public IAsyncEnumerable<Pair> ScanAsync(
        ReadOnlyMemory<byte> start, ReadOnlyMemory<byte> end, ScanOptions? options = null, CancellationToken cancellation = default)
    {
        ThrowIfEnded();
        options ??= new ScanOptions();
        options.Check(start.Span, end.Span);
        var own = _writes.Range(_cluster.Keys.ToRequestStart(start.Span), _cluster.Keys.ToRequestEnd(end.Span));
        if (own.Count == 0)
            return _snapshot.ScanAsync(start, end, options, cancellation);
        if (options.Reverse)
            own.Reverse();
        return MergeAsync(start, end, options, own, cancellation);
    }

    private async IAsyncEnumerable<Pair> MergeAsync(
        ReadOnlyMemory<byte> start, ReadOnlyMemory<byte> end, ScanOptions options, List<BufferedKey> own,
        [EnumeratorCancellation] CancellationToken cancellation)
    {
        // Read more pairs than the limit, because each of the transaction's own keys can replace a pair of the snapshot.
        var expected = (int)Math.Min((options.Limit ?? int.MaxValue) + (long)own.Count, int.MaxValue);
        var snapshot = _snapshot.PagesAsync(start, end, options with { Limit = null }, expected, cancellation);
        var left = options.Limit ?? long.MaxValue;
        await foreach (var pair in OwnWrites.OverlayAsync(snapshot, own, options, _cluster.Keys).ConfigureAwait(false))
        {
            yield return pair;
            if (--left == 0)
                yield break;
        }
    }
}
