using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Akka.Cluster.Sharding;
using TiKvActors.Node.Sharding;
using TiKvActors.Protocol;

namespace TiKvActors.Node.Sessions;

/// <summary>
/// Creates the names of sessions. The first part says where the session runs: on a node, or in a shard. The second is
/// the id that the caller has chosen. A shard near a key is named after the start of the key's region instead of the
/// key, because the shard coordinator remembers every shard that ever existed.
/// <code>
///   @n1:2551/ID            on that node
///   x000000616461...-ID    on the node that leads the region of "ada..."
///   any17-ID               on the node that has the shard any17
/// </code>
/// </summary>
internal static class SessionIds
{
    public const int MaxIdLength = 128;

    private const int AnywhereShards = 64;
    private const string Anywhere = "any";
    private const int AnywhereLength = 5;

    private static readonly RangeShardIds _ranges = new(RangeShardIds.MaxPrefixBytes);

    /// <param name="address">host:port of the node's actor protocol.</param>
    public static string OnNode(string address, string id) => $"@{address}/{id}";

    /// <returns>The address in the name; null if it has none.</returns>
    public static string? NodeOf(string session) =>
        session.Split('/', 2) is [['@', .. var address], _] ? address : null;

    public static string Near(ReadOnlySpan<byte> regionStart, string id) =>
        _ranges.EntityId(RangeShardIds.Txn, regionStart.ToArray(), id);

    /// <param name="attempt">Each attempt leads to a different shard.</param>
    public static string OnAnyNode(string id, uint attempt = 0)
    {
        var shard = (SHA256.HashData(Encoding.UTF8.GetBytes(id))[0] + attempt) % AnywhereShards;
        return $"{Anywhere}{shard:d2}-{id}";
    }

    /// <returns>The shard in the name; null if it has none.</returns>
    public static string? ShardOf(string session)
    {
        if (!session.StartsWith(Anywhere, StringComparison.Ordinal))
            return _ranges.ShardIdOf(session);
        return
            session.Length > AnywhereLength
            && session[AnywhereLength] == '-'
            && uint.TryParse(
                session.AsSpan(Anywhere.Length, 2),
                NumberStyles.None,
                CultureInfo.InvariantCulture,
                out var shard
            )
            && shard < AnywhereShards
            ? session[..AnywhereLength]
            : null;
    }

    public sealed class Extractor : IMessageExtractor
    {
        public string? EntityId(object message) => (message as ITxnSessionRequest)?.Session;

        public object EntityMessage(object message) => message;

        public string? ShardId(object message) => EntityId(message) is { } id ? ShardId(id, message) : null;

        public string ShardId(string entityId, object? messageHint = null) => ShardOf(entityId) ?? "";
    }
}
