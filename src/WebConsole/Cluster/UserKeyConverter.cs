using System.Buffers.Binary;
using System.Globalization;
using Google.Protobuf;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>A key as an application knows it.</summary>
/// <param name="Keyspace">
/// The name of its keyspace; <c>.none</c> if it is outside all keyspaces; null if the cluster has none.
/// </param>
internal sealed record UserKey(string? Keyspace, KeyKind Kind, byte[] Key)
{
    public bool IsInKeyspace => Keyspace is not (null or KeyspaceKeys.NoKeyspace);

    /// <summary>The keyspace and kind, such as "shop · raw"; empty if the cluster has no keyspaces.</summary>
    public string Place => Keyspace is null ? "" : $"{Keyspace} · {(Kind == KeyKind.Raw ? "raw" : "txn")}";

    public string Url => Query.Url("key", ("keyspace", Keyspace), ("kind", Kind), ("key", Key));
}

/// <summary>
/// Converts between the keys of applications and those of requests and regions (see <see cref="KeySpace"/>). Immutable.
/// </summary>
/// <param name="kind">The only kind of keys in a cluster without keyspaces.</param>
/// <param name="usualKeyspace">The keyspace of the application's client; null for DEFAULT.</param>
internal sealed class UserKeyConverter(
    APIVersion mode,
    KeyKind kind,
    IReadOnlyList<KeyspaceInfo> keyspaces,
    string? usualKeyspace = null
)
{
    /// <summary>Shows keys as they are stored, as long as PD has not said what the cluster is like.</summary>
    public static UserKeyConverter Unknown { get; } = new(APIVersion.V1, KeyKind.Unknown, []);

    public IReadOnlyList<KeyspaceInfo> Keyspaces => keyspaces;

    public bool HasKeyspaces => mode == APIVersion.V2;

    /// <summary>The kinds of keys that the cluster can have.</summary>
    public IReadOnlyList<KeyKind> Kinds =>
        mode switch
        {
            APIVersion.V1Ttl => [KeyKind.Raw],
            APIVersion.V1 when kind != KeyKind.Unknown => [kind],
            _ => [KeyKind.Raw, KeyKind.Transactional],
        };

    /// <summary>Completes and checks what a user has chosen.</summary>
    /// <param name="keyspace">A name or an id; null for the default.</param>
    /// <exception cref="HttpErrorException">The cluster has no such keyspace or keys.</exception>
    public UserKey Choose(string? keyspace, KeyKind? chosen, byte[] key)
    {
        if (chosen is { } given && !Kinds.Contains(given))
            throw new HttpErrorException($"This cluster has no {Format.Words(given)} keys.");
        if ((keyspace ?? (HasKeyspaces ? usualKeyspace ?? "DEFAULT" : null)) is not { } name)
            return new UserKey(null, chosen ?? Kinds[0], key);
        if (HasKeyspaces && name == KeyspaceKeys.NoKeyspace)
            return new UserKey(name, KeyKind.Transactional, key);
        var found = keyspaces.FirstOrDefault(k => k.Name == name) ?? keyspaces.FirstOrDefault(k => $"{k.Id}" == name);
        return new UserKey(
            found?.Name ?? throw HttpErrorException.NotFound($"There is no keyspace {name}."),
            chosen ?? Kinds[0],
            key
        );
    }

    /// <param name="key">A key that <see cref="Choose"/> has returned.</param>
    public ByteString ToRegionKey(UserKey key)
    {
        if (key.Keyspace == KeyspaceKeys.NoKeyspace)
            return RegionKeys.FromTxnKey(ByteString.CopyFrom(key.Key));
        var id = new KeyspaceId(keyspaces.FirstOrDefault(k => k.Name == key.Keyspace)?.Id ?? 0);
        KeySpace keys = key.Kind == KeyKind.Raw ? new RawKeySpace(mode, id) : new TxnKeySpace(mode, id);
        return keys.ToRegionKey(keys.ToRequestKey(key.Key));
    }

    public UserKey OfRequestKey(ReadOnlySpan<byte> key)
    {
        if (!HasKeyspaces)
            return new UserKey(null, Kinds[0], key.ToArray());
        if (KeyspaceKeys.IdOf(key) is not { } id)
            return new UserKey(KeyspaceKeys.NoKeyspace, KeyKind.Transactional, key.ToArray());
        return new UserKey(
            keyspaces.FirstOrDefault(k => k.Id == id.Value)?.Name ?? id.ToString(),
            KeyspaceKeys.IsRaw(key) ? KeyKind.Raw : KeyKind.Transactional,
            key[KeyspaceKeys.PrefixBytes..].ToArray()
        );
    }

    public UserKey OfRegionKey(ByteString key) =>
        (HasKeyspaces || kind == KeyKind.Transactional) && Memcomparable.TryDecode(key.Span, out var decoded, out _)
            ? OfRequestKey(decoded)
            : OfRequestKey(key.Span);

    /// <summary>Describes a range of region keys.</summary>
    /// <returns>
    /// The place of the range, and its bounds. The place is empty if the range is not inside one keyspace.
    /// </returns>
    public (string Place, string Start, string End) Describe(ByteString start, ByteString end)
    {
        var first = OfRegionKey(start);
        var after = OfRegionKey(end);
        if (first.IsInKeyspace && (after.Place == first.Place || IsEndOfKeyspace(start, end, after)))
            return (first.Place, Bound(first, after, "(first)"), Bound(after, first, "(last)"));
        return ("", start.IsEmpty ? "(first)" : Label(start, end), end.IsEmpty ? "(last)" : Label(end, start));

        static string Bound(UserKey key, UserKey other, string unbounded) =>
            key.Key.Length == 0 ? unbounded : Format.Distinguish(key.Key, other.Key);
    }

    /// <summary>Describes a region key, with its place.</summary>
    /// <param name="neighbor">The region key from which the description must differ.</param>
    public string Label(ByteString regionKey, ByteString neighbor)
    {
        var key = OfRegionKey(regionKey);
        if (!key.IsInKeyspace || key.Key.Length > 0)
            return Format.Distinguish(key.Key, OfRegionKey(neighbor).Key) + (key.IsInKeyspace ? $" ({key.Place})" : "");
        // The last keyspace ends where the next one would begin.
        var before =
            uint.TryParse(key.Keyspace, CultureInfo.InvariantCulture, out var id)
            && keyspaces.All(k => k.Name != key.Keyspace)
                ? keyspaces.FirstOrDefault(k => k.Id + 1 == id)
                : null;
        return before is null ? $"start of {key.Place}" : $"end of {(key with { Keyspace = before.Name }).Place}";
    }

    // The first bytes of a region key are those of its request key.
    private static bool IsEndOfKeyspace(ByteString start, ByteString end, UserKey after) =>
        after is { IsInKeyspace: true, Key: [] }
        && BinaryPrimitives.ReadUInt32BigEndian(end.Span) == BinaryPrimitives.ReadUInt32BigEndian(start.Span) + 1;
}
