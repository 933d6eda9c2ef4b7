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
);

/// <summary>
/// Checks that transactions could have run sequentially, in the order of their timestamps. That finds more than a
/// search for cycles: any read that is outdated at the commit, even if another order would explain it.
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
                var writer = history
                    .Where(t => !ReferenceEquals(t, reader) && t.Timestamp <= reader.Timestamp)
                    .Where(t => t.Writes.ContainsKey(key))
                    .MaxBy(t => t.Timestamp);
                var current = writer?.Writes[key];
                if (found != current && !undecided.Contains((key, found)))
                    return $"{reader.Name} found {found ?? "nothing"} in {key}, but at its timestamp "
                        + $"{reader.Timestamp} the key had {current ?? "nothing"} of {writer?.Name ?? "nobody"}";
            }
        }

        return null;
    }
}
