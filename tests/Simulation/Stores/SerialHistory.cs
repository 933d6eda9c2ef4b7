namespace TiKvActors.Simulation.Stores;

/// <summary>A transaction that has committed, has only read, or may have committed.</summary>
/// <param name="Timestamp">
/// Its commit timestamp, or its snapshot if it has only read. Null: the outcome is unknown.
/// </param>
/// <param name="Reads">What it found of other transactions' writes; null for absent keys.</param>
/// <param name="Writes">Null for deletions. Values are unique.</param>
internal sealed record SerialTransaction(
    string Name,
    ulong? Timestamp,
    IReadOnlyList<(string Key, string? Value)> Reads,
    IReadOnlyDictionary<string, string?> Writes
)
{
    /// <summary>
    /// For a get without a timestamp, the oldest state that it may show. <see cref="Timestamp"/> is then the newest.
    /// </summary>
    public ulong? NotBefore { get; init; }
}

/// <summary>
/// Checks that transactions could have run sequentially, in the order of their timestamps. That finds more than a
/// search for cycles: any read that is outdated at the commit, even if another order would explain it. A one-phase
/// commit may share its timestamp with a later change of what it has read, and then precedes that.
/// </summary>
internal static class SerialHistory
{
    /// <returns>The first read that contradicts the order; null if none.</returns>
    public static string? Check(IReadOnlyList<SerialTransaction> history)
    {
        var undecided = history
            .Where(t => t.Timestamp is null)
            .SelectMany(t => t.Writes.Select(write => (write.Key, write.Value)))
            .ToHashSet();
        foreach (var reader in history.Where(t => t.Timestamp is not null))
        {
            foreach (var (key, found) in reader.Reads)
            {
                var writers = history
                    .Where(t => !ReferenceEquals(t, reader) && t.Timestamp <= reader.Timestamp)
                    .Where(t => t.Writes.ContainsKey(key) && !Precedes(reader, t))
                    .ToList();
                var oldest = reader.NotBefore ?? reader.Timestamp;
                var writer = writers.Where(t => t.Timestamp <= oldest).MaxBy(t => t.Timestamp);
                var current = writer?.Writes[key];
                var isNewer = writers.Exists(t => t.Timestamp > oldest && t.Writes[key] == found);
                if (found != current && !isNewer && !undecided.Contains((key, found)))
                    return $"{reader.Name} found {found ?? "nothing"} in {key}, but at its timestamp "
                        + $"{oldest} the key had {current ?? "nothing"} of {writer?.Name ?? "nobody"}";
            }
        }

        return history.GroupBy(t => t.Timestamp).Select(FindCycle).FirstOrDefault(cycle => cycle is not null);
    }

    private static bool Precedes(SerialTransaction reader, SerialTransaction writer) =>
        reader is { Timestamp: not null, Writes.Count: > 0 }
        && reader.Timestamp == writer.Timestamp
        && !ReferenceEquals(reader, writer)
        && reader.Reads.Any(read => writer.Writes.ContainsKey(read.Key));

    private static string? FindCycle(IEnumerable<SerialTransaction> tied)
    {
        var left = tied.ToList();
        while (left.Find(first => !left.Exists(other => Precedes(other, first))) is { } next)
            left.Remove(next);
        return left.Count == 0
            ? null
            : $"{string.Join(", ", left.Select(t => t.Name))} share a timestamp, but no order";
    }
}
