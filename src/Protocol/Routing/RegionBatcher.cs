using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.Routing;

/// <param name="Bytes">The approximate size that the item adds to a request.</param>
internal readonly record struct BatchKey(int Index, ByteString RequestKey, int Bytes)
{
    public static IReadOnlyList<BatchKey> Of(IEnumerable<ByteString> requestKeys)
    {
        var items = new List<BatchKey>();
        foreach (var key in requestKeys)
            items.Add(new BatchKey(items.Count, key, key.Length));
        return items;
    }

    /// <summary>Returns the values that a store has found, by their keys.</summary>
    public static Dictionary<ByteString, ByteString> ByKey(IReadOnlyCollection<KvPair> pairs)
    {
        var found = new Dictionary<ByteString, ByteString>(pairs.Count, SeededHashComparer.Instance);
        foreach (var pair in pairs)
            found[pair.Key] = pair.Value;
        return found;
    }
}

/// <summary>
/// Splits a batch call into requests to regions. The items of a region are sent in requests of limited size, several at
/// a time. If regions change, the remaining items are grouped again.
/// </summary>
internal sealed class RegionBatcher(RegionRouter router, CallEnvironment environment)
{
    /// <summary>
    /// The number of requests into which a request is split after a busy store refused it, because its response may
    /// have been too large.
    /// </summary>
    private const int Batches = 8;

    private const int MaxSplits = 256;

    /// <summary>
    /// Groups the keys at which regions shall be split. The caller sends one group after the other, because a store
    /// that gets thousands of regions at the same time doesn't respond in time.
    /// </summary>
    public static IEnumerable<IReadOnlyList<ByteString>> GroupSplitKeys(IEnumerable<ByteString> requestKeys) =>
        requestKeys.Distinct().Order(ByteStringComparer.Instance).Chunk(MaxSplits);

    /// <param name="send">Sends the items to one region, once. Returns the items that must be sent again.</param>
    /// <param name="hasLargeResponses">
    /// True if responses may exceed the maximum size. A refused request is then split.
    /// </param>
    /// <param name="maxKeys">The most items in a request; null for the usual limit.</param>
    public async Task RunAsync(
        Call call,
        IReadOnlyList<BatchKey> items,
        Func<Call, CachedRegion, IReadOnlyList<BatchKey>, Task<IReadOnlyList<BatchKey>>> send,
        bool hasLargeResponses = false,
        int? maxKeys = null
    )
    {
        // Most calls need a single request.
        SemaphoreSlim? slots = null;
        var limit = maxKeys ?? environment.Limits.MaxBatchRequests;
        var planned = await PlanAsync(call, items, limit).ConfigureAwait(false);
        await SendAllAsync(call, planned, limit).ConfigureAwait(false);

        async Task SendAllAsync(Call part, List<(CachedRegion Region, List<BatchKey> Items)> shares, int maxItems)
        {
            // Retries are a loop. As a recursion, hundreds of them would all be on the stack when the call ends.
            while (shares is [var (region, shareItems)])
            {
                var sending = slots is null ? send(part, region, shareItems) : SendAsync(part, region, shareItems);
                var again = await sending.ConfigureAwait(false);
                if (again.Count == 0)
                    return;
                if (hasLargeResponses && part.FailedOnBusyStore)
                    maxItems = Math.Max(1, shareItems.Count / Batches);
                shares = await PlanAsync(part, again, maxItems).ConfigureAwait(false);
            }

            slots ??= new SemaphoreSlim(environment.Limits.MaxParallelShares);
            Task[] sends = [.. shares.Select(share => SendAllAsync(part.ForPart(), [share], maxItems))];
            try
            {
                await Task.WhenAll(sends).ConfigureAwait(false);
            }
            catch (Exception)
            {
                throw CombineFailures(part, sends);
            }
        }

        async Task<IReadOnlyList<BatchKey>> SendAsync(Call part, CachedRegion region, List<BatchKey> shareItems)
        {
            if (!slots.Wait(0, CancellationToken.None))
                await EnterAsync(part, slots).ConfigureAwait(false);
            try
            {
                return await send(part, region, shareItems).ConfigureAwait(false);
            }
            finally
            {
                slots.Release();
            }
        }
    }

    /// <summary>
    /// Returns the exception for the whole call. If the outcome of one request is unknown, so is the outcome of the
    /// call.
    /// </summary>
    private Exception CombineFailures(Call call, Task[] sends)
    {
        var failures = sends.Select(s => s.Exception?.InnerException).OfType<Exception>().ToList();
        if (Array.Exists(sends, s => s.IsCanceled))
            return call.Cancelled();
        return failures.Find(environment.IsUndetermined) ?? failures[0];
    }

    private static async Task EnterAsync(Call call, SemaphoreSlim slots)
    {
        try
        {
            await slots.WaitAsync(call.Cancellation).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            throw call.Cancelled();
        }
    }

    private async ValueTask<List<(CachedRegion Region, List<BatchKey> Items)>> PlanAsync(
        Call call,
        IReadOnlyList<BatchKey> items,
        int maxItems
    )
    {
        var shares = new List<(CachedRegion Region, List<BatchKey> Items)>(capacity: 1);
        CachedRegion? region = null;
        List<BatchKey> share = [];
        long bytes = 0;
        foreach (var item in InKeyOrder(items))
        {
            var sameRegion = region is not null && region.Contains(item.RequestKey);
            if (!sameRegion)
                region = await router.LocateAsync(call, item.RequestKey).ConfigureAwait(false);
            if (!sameRegion || share.Count == maxItems || bytes + item.Bytes > environment.Limits.MaxBatchBytes)
            {
                shares.Add((region!, share = []));
                bytes = 0;
            }
            share.Add(item);
            bytes += item.Bytes;
        }
        return shares;
    }

    /// <summary>
    /// Returns the items in key order. Often they are sorted already, for example the writes of a transaction.
    /// </summary>
    private static IEnumerable<BatchKey> InKeyOrder(IReadOnlyList<BatchKey> items)
    {
        for (var i = 1; i < items.Count; i++)
        {
            if (ByteStringComparer.Instance.Compare(items[i - 1].RequestKey, items[i].RequestKey) > 0)
                return items.OrderBy(item => item.RequestKey, ByteStringComparer.Instance);
        }

        return items;
    }
}

internal sealed class ByteStringComparer : IComparer<ByteString>
{
    public static readonly ByteStringComparer Instance = new();

    public int Compare(ByteString? x, ByteString? y) => x!.Span.SequenceCompareTo(y!.Span);
}
