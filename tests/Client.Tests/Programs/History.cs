using TiKvActors.Client.Transactions;

namespace TiKvActors.Client.Tests.Programs;

/// <summary>
/// The versions that the keys must have, according to the transactions that the client has reported as committed.
/// </summary>
internal sealed class History
{
    public const string Counter = "c";

    public static readonly string[] PlainKeys = ["a", "b", "c", "d", "e", "f"];

    /// <summary>The only shards of the counter that the clients choose.</summary>
    public static readonly string[] Shards =
    [
        CounterEncoding.KeyOfShard(Counter, 0).S()!,
        CounterEncoding.KeyOfShard(Counter, 1).S()!,
    ];

    public static readonly string[] Keys = [.. PlainKeys.Concat(Shards).Order(StringComparer.Ordinal)];

    private readonly List<(string Key, ulong CommitTs, string? Value)> _versions = [];

    public IEnumerable<ulong> Timestamps => _versions.Select(version => version.CommitTs).Distinct();

    /// <param name="writes">The new values; null for a deletion.</param>
    public void Add(ulong commitTs, IEnumerable<KeyValuePair<string, string?>> writes) =>
        _versions.AddRange(writes.Select(write => (write.Key, commitTs, write.Value)));

    public string? ValueAt(string key, ulong timestamp) =>
        _versions.Where(v => v.Key == key && v.CommitTs <= timestamp).OrderBy(v => v.CommitTs).LastOrDefault().Value;

    /// <summary>Returns the values that were written to a key in (after, upTo].</summary>
    public IEnumerable<string?> Writes(string key, ulong after, ulong upTo = ulong.MaxValue) =>
        _versions.Where(v => v.Key == key && v.CommitTs > after && v.CommitTs <= upTo).Select(v => v.Value);
}
