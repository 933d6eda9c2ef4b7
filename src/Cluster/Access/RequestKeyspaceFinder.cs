using Google.Protobuf;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Cluster.Access;

/// <summary>Finds the one keyspace that has all keys and ranges of a request. Not thread-safe.</summary>
/// <param name="hasKeyspaces">False in API mode v1, where the keyspace DEFAULT represents all keys.</param>
internal sealed class RequestKeyspaceFinder(bool hasKeyspaces)
{
    private uint? _first;
    private bool _isOutside;

    /// <summary>Null if there are no keys, if they are in several keyspaces, or if one of them is in none.</summary>
    public uint? Keyspace
    {
        get
        {
            if (!hasKeyspaces)
                return KeyspaceId.Default.Value;
            if (_isOutside)
                return null;
            return _first;
        }
    }

    public bool HasNoKeys => _first is null && !_isOutside;

    /// <summary>Returns the keyspace that has a whole range of region keys; null if none.</summary>
    public static uint? OfRegionKeys(ByteString start, ByteString end, bool hasKeyspaces)
    {
        if (!hasKeyspaces)
            return KeyspaceId.Default.Value;
        try
        {
            var first = RegionKeys.ToTxnKey(start);
            var last = RegionKeys.ToTxnKey(end);
            // A store treats a bound with trailing bytes after its encoding as unbounded.
            return RegionKeys.FromTxnKey(first) == start && RegionKeys.FromTxnKey(last) == end
                ? new RequestKeyspaceFinder(hasKeyspaces).Range(first, last).Keyspace
                : null;
        }
        catch (FormatException)
        {
            return null;
        }
    }

    public RequestKeyspaceFinder Key(ByteString key)
    {
        var id = KeyspaceKeys.IdOf(key.Span)?.Value;
        _first ??= id;
        if (id is null || id != _first)
            _isOutside = true;
        return this;
    }

    public RequestKeyspaceFinder Keys(IEnumerable<ByteString> keys)
    {
        foreach (var key in keys)
            Key(key);
        return this;
    }

    /// <summary>
    /// Adds the range [start, end). The end has the prefix of the start, or is where the next keyspace begins.
    /// </summary>
    public RequestKeyspaceFinder Range(ByteString start, ByteString end)
    {
        if (Key(start)._isOutside || end.Span.StartsWith(start.Span[..KeyspaceKeys.PrefixBytes]))
            return this;
        // Clients write the beginning of the next keyspace with or without zeros at its end.
        var next = KeyspaceKeys.EndOf(start.Span);
        _isOutside |= !next.StartsWith(end.Span) || next.AsSpan(end.Length).ContainsAnyExcept((byte)0);
        return this;
    }

    /// <param name="isReverse">True if each start is the exclusive upper bound, and each end the lower one.</param>
    public RequestKeyspaceFinder Ranges(IEnumerable<(ByteString Start, ByteString End)> ranges, bool isReverse = false)
    {
        foreach (var (start, end) in ranges)
            Range(isReverse ? end : start, isReverse ? start : end);
        return this;
    }
}
