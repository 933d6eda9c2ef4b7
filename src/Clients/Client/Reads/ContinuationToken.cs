using System.Buffers.Text;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Reads;

/// <summary>Writes and reads the token of a <see cref="Page{T}"/>: the scan's direction, and its last key.</summary>
internal static class ContinuationToken
{
    private const int DefaultPageSize = 100;

    /// <summary>Returns the page of a scan that follows a token.</summary>
    public static async Task<Page<T>> PageAsync<T>(
        KeyRange range,
        string? token,
        ScanOptions? options,
        Func<KeyRange, ScanOptions, IAsyncEnumerable<T>> scan,
        Func<T, byte[]> keyOf,
        CancellationToken cancellation
    )
    {
        var (rest, more) = BeginPage(range, token, options);
        var items = await scan(rest, more).ToListAsync(cancellation).ConfigureAwait(false);
        var next = EndPage(items, more, keyOf);
        return new Page<T>(items, next);
    }

    /// <summary>Returns the scan of a page. It reads one more item, which tells whether there is another page.</summary>
    public static (KeyRange Range, ScanOptions Options) BeginPage(KeyRange range, string? token, ScanOptions? options)
    {
        options ??= new ScanOptions();
        if (options.Limit <= 0)
            throw new InvalidRequestException($"scan limit {options.Limit}: a page has at least one key");
        if (!string.IsNullOrEmpty(token))
            range = RestOf(range, options.Reverse, token);
        var size = Math.Min(options.Limit ?? DefaultPageSize, int.MaxValue - 1);
        return (range, options with { Limit = size + 1 });
    }

    /// <summary>Removes the additional item of such a scan, and returns the next token; null if none.</summary>
    public static string? EndPage<T>(IList<T> items, ScanOptions scan, Func<T, byte[]> keyOf)
    {
        if (items.Count < scan.Limit)
            return null;
        items.RemoveAt(items.Count - 1);
        return After(keyOf(items[^1]), scan.Reverse);
    }

    public static string After(ReadOnlySpan<byte> lastKey, bool isReverse) =>
        Base64Url.EncodeToString([DirectionOf(isReverse), .. lastKey]);

    /// <summary>Returns the rest of a range. Tokens come from outside, so none may lead out of the range.</summary>
    /// <exception cref="InvalidRequestException">The token is not one of this range and direction.</exception>
    public static KeyRange RestOf(KeyRange range, bool isReverse, string token)
    {
        var bytes = Base64Url.IsValid(token) ? Base64Url.DecodeFromChars(token) : [];
        if (bytes.Length < 2 || bytes[0] != DirectionOf(isReverse))
            throw Invalid();
        var lastKey = bytes[1..];
        if (!RegionKeys.Contains(range.Start.Span, range.End.Span, lastKey))
            throw Invalid();
        return isReverse ? range with { End = lastKey } : RestAfter(range, lastKey);
    }

    public static KeyRange RestAfter(KeyRange range, byte[] lastKey)
    {
        // No key begins with one of the maximum length, and no bound may be longer.
        var next = lastKey.Length < RequestLimits.MaxKeyBytes ? [.. lastKey, 0] : KeyRanges.EndOfPrefix(lastKey);
        return next.Length > 0 ? range with { Start = next } : throw Invalid();
    }

    private static byte DirectionOf(bool isReverse) => isReverse ? (byte)'r' : (byte)'f';

    private static InvalidRequestException Invalid() =>
        new("the continuation token does not belong to a scan of this range in this direction");
}
