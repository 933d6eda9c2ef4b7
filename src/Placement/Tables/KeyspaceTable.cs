using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Keyspacepb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Placement.Tables;

/// <summary>
/// The keyspaces of the cluster. They are never deleted, so ids and names are never reused. The states are those of
/// TiKV's PD:
/// <code>
///   enabled ⇄ disabled ──► archived ──► tombstone
/// </code>
/// Clients refuse to open a keyspace that is not enabled. Clients that have it open already continue using it. Does no
/// I/O.
/// </summary>
internal sealed class KeyspaceTable
{
    public const string DefaultName = "DEFAULT";

    private const int MaxNameLength = 20;

    private readonly SortedDictionary<uint, KeyspaceMeta> _byId = [];
    private readonly Dictionary<string, KeyspaceMeta> _byName = new(StringComparer.Ordinal);

    /// <summary>Region keys at which the raw or the transactional keys of a keyspace begin or end.</summary>
    private readonly SortedSet<ByteString> _bounds = new(ByteStringComparer.Instance);

    /// <summary>The same bounds for a fast search; null after a change.</summary>
    private ByteString[]? _sortedBounds;

    public KeyspaceTable() => Put(new KeyspaceMeta { Id = KeyspaceId.Default.Value, Name = DefaultName });

    /// <summary>All keyspaces in id order.</summary>
    public IEnumerable<KeyspaceMeta> All => _byId.Values;

    public uint NextId => _byId.Keys.Last() + 1;

    public KeyspaceMeta? Find(uint id) => _byId.GetValueOrDefault(id);

    public KeyspaceMeta? Find(string name) => _byName.GetValueOrDefault(name);

    public bool CanBackUp(string name) => name == KeyspaceKeys.NoKeyspace || _byName.ContainsKey(name);

    public void Put(KeyspaceMeta keyspace)
    {
        _byId[keyspace.Id] = _byName[keyspace.Name] = keyspace;
        var id = new KeyspaceId(keyspace.Id);
        foreach (
            var keys in (ReadOnlySpan<KeySpace>)[new RawKeySpace(APIVersion.V2, id), new TxnKeySpace(APIVersion.V2, id)]
        )
        {
            _bounds.Add(keys.ToRegionKey(keys.ToRequestStart([])));
            _bounds.Add(keys.ToRegionKey(keys.ToRequestEnd([])));
        }

        _sortedBounds = null;
    }

    /// <summary>
    /// Returns whether the raw or the transactional keys of a keyspace begin or end at this region key. That
    /// includes unknown keyspaces: after a reset of PD, only their regions show that their ids are taken.
    /// </summary>
    public static bool IsBound(ByteString key) =>
        KeyspaceKeys.IdOfRegionKey(key.Span) is not null
        && Memcomparable.FirstBytes(key.Span).Length == KeyspaceKeys.PrefixBytes;

    /// <returns>
    /// The first <paramref name="max"/> keyspace bounds inside the region, ascending. Empty if the region's keys belong
    /// to one keyspace, or to none.
    /// </returns>
    public IEnumerable<ByteString> BoundsIn(Region region, int max)
    {
        var bounds = _sortedBounds ??= [.. _bounds];
        var found = Array.BinarySearch(bounds, region.StartKey, ByteStringComparer.Instance);
        var next = found < 0 ? ~found : found + 1;
        // PD asks at each heartbeat, and most regions are inside one keyspace.
        return next == bounds.Length || !KeyRanges.Contains(region, bounds[next])
            ? []
            : bounds.Skip(next).TakeWhile(bound => KeyRanges.Contains(region, bound)).Take(max);
    }

    /// <returns>
    /// Null if the name is valid for a new keyspace; otherwise the error message. Doesn't check whether the name is
    /// taken.
    /// </returns>
    public static string? ValidateName(string name)
    {
        if (name.Length is 0 or > MaxNameLength)
            return $"the name has {name.Length} characters: it must have 1 to {MaxNameLength}";
        return name.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_')
            ? null
            : $"the name {name} is not allowed: it may contain only letters, digits, - and _";
    }

    /// <returns>Null if the keyspace may change to this state or has it already; otherwise the error message.</returns>
    public static string? ValidateStateChange(KeyspaceMeta keyspace, KeyspaceState to)
    {
        var from = keyspace.State;
        if (keyspace.Id == KeyspaceId.Default.Value)
            return $"the state of keyspace {DefaultName} cannot change";
        var may =
            from == to
            || (from, to)
                is
                    (KeyspaceState.Enabled, KeyspaceState.Disabled)
                    or
                    (KeyspaceState.Disabled, KeyspaceState.Enabled)
                    or
                    (KeyspaceState.Disabled, KeyspaceState.Archived)
                    or
                    (KeyspaceState.Archived, KeyspaceState.Tombstone);
        return may ? null : $"keyspace {keyspace.Name} is {from}: it cannot become {to}";
    }
}
