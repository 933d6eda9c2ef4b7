using System.Runtime.CompilerServices;
using TiKvActors.Client.Transactions;

namespace TiKvActors.Client;

internal sealed partial class Transaction
{
    public async Task<byte[]?> GetAsync(TikvBytes key, CancellationToken cancellationToken = default)
    {
        ThrowIfEnded();
        return _writes.Find(_cluster.RequestKey(key)) is { } own && own.TryRead(out var value)
            ? value?.ToByteArray()
            : await _snapshot.GetAsync(key, cancellationToken).ConfigureAwait(false);
    }

    public async Task<IReadOnlyList<byte[]?>> BatchGetAsync(
        IReadOnlyList<TikvBytes> keys, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(keys);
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
        var read = await _snapshot.BatchGetAsync([.. others.Select(i => keys[i])], cancellationToken).ConfigureAwait(false);
        for (var i = 0; i < others.Count; i++)
            values[others[i]] = read[i];
        return values;
    }

    public IAsyncEnumerable<Pair> ScanAsync(
        TikvBytes start, TikvBytes end, ScanOptions? options = null, CancellationToken cancellationToken = default)
    {
        ThrowIfEnded();
        options ??= new ScanOptions();
        options.Check(start.Span, end.Span);
        var own = _writes.Range(_cluster.Keys.ToRequestStart(start.Span), _cluster.Keys.ToRequestEnd(end.Span));
        if (own.Count == 0)
            return _snapshot.ScanAsync(start, end, options, cancellationToken);
        if (options.Reverse)
            own.Reverse();
        return MergeAsync(start, end, options, own, cancellationToken);
    }

    private async IAsyncEnumerable<Pair> MergeAsync(
        TikvBytes start, TikvBytes end, ScanOptions options, List<BufferedKey> own,
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        // Read more pairs than the limit, because each of the transaction's own keys can replace a pair of the snapshot.
        var expected = (int)Math.Min((options.Limit ?? int.MaxValue) + (long)own.Count, int.MaxValue);
        var snapshot = _snapshot.PagesAsync(start, end, options with { Limit = null }, expected, cancellationToken);
        var left = options.Limit ?? long.MaxValue;
        await foreach (var pair in OwnWrites.OverlayAsync(snapshot, own, options, _cluster.Keys).ConfigureAwait(false))
        {
            yield return pair;
            if (--left == 0)
                yield break;
        }
    }
}
