using System.Runtime.CompilerServices;
using TiKvActors.Client;

namespace TiKvActors.Host.Transfer;

/// <summary>
/// Adds the TTL to each pair. TiKV's protocol returns it for only one key at a time, so many requests are sent in
/// parallel.
/// </summary>
internal static class Exporter
{
    public const int RequestsInFlight = 256;

    /// <summary>The approximate limit of keys and values that wait for a response.</summary>
    public const int BytesInFlight = 16 * 1024 * 1024;

    /// <param name="ask">Returns null for a key that no longer exists.</param>
    /// <returns>The pairs in their order, without those whose keys have expired or were deleted meanwhile.</returns>
    public static async IAsyncEnumerable<KeyValueLine> WithTimesToLiveAsync(
        IAsyncEnumerable<Pair> pairs,
        Func<byte[], Task<RawTtl?>> ask,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        var asked = new Queue<(Pair Pair, Task<RawTtl?> Ttl)>(RequestsInFlight);
        var bytes = 0;
        await foreach (var pair in pairs.WithCancellation(cancellation))
        {
            while (asked.Count == RequestsInFlight || bytes >= BytesInFlight)
                if (await AnswerAsync() is { } line)
                    yield return line;
            asked.Enqueue((pair, ask(pair.Key)));
            bytes += pair.Key.Length + pair.Value.Length;
        }

        while (asked.Count > 0)
            if (await AnswerAsync() is { } line)
                yield return line;

        async ValueTask<KeyValueLine?> AnswerAsync()
        {
            var (pair, response) = asked.Dequeue();
            bytes -= pair.Key.Length + pair.Value.Length;
            return await response is { } ttl ? new KeyValueLine(pair.Key, pair.Value, ttl.Remaining) : null;
        }
    }
}
