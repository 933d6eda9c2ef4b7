namespace TiKvActors.Client.Tests.Programs;

/// <summary>
/// The versions that the keys must have, according to the transactions that the client has reported as committed.
/// </summary>
internal sealed class History
{
    public static readonly string[] Keys = ["a", "b", "c", "d", "e", "f", "g", "h"];

    private readonly List<(string Key, ulong CommitTs, string? Value)> _versions = [];

    /// <summary>The highest commit timestamp so far.</summary>
    public ulong Newest { get; private set; }

    public IEnumerable<ulong> Timestamps => _versions.Select(version => version.CommitTs).Distinct();

    /// <param name="writes">The new values; null for a deletion.</param>
    public void Add(ulong commitTs, IEnumerable<KeyValuePair<string, string?>> writes)
    {
        Newest = Math.Max(Newest, commitTs);
        _versions.AddRange(writes.Select(write => (write.Key, commitTs, write.Value)));
    }

    public ulong NewestOf(string key) => _versions.Where(v => v.Key == key).Max(v => (ulong?)v.CommitTs) ?? 0;

    public string? ValueAt(string key, ulong timestamp) =>
        _versions.Where(v => v.Key == key && v.CommitTs <= timestamp).OrderBy(v => v.CommitTs).LastOrDefault().Value;

    /// <summary>Returns the values that were written to a key in (after, upTo].</summary>
    public IEnumerable<string?> Writes(string key, ulong after, ulong upTo = ulong.MaxValue) =>
        _versions.Where(v => v.Key == key && v.CommitTs > after && v.CommitTs <= upTo).Select(v => v.Value);
}
