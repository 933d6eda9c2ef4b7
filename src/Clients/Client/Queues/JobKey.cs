namespace TiKvActors.Client.Queues;

/// <summary>What at most one running job holds: an id, a sequence, or the series of a recurring job.</summary>
/// <param name="Text">The stored form. That of a sequence is its name, and the other kinds have prefixes.</param>
internal readonly record struct JobKey(string Text)
{
    private const string IdPrefix = "\0id\0";
    private const string SeriesPrefix = "\0series\0";

    /// <summary>Null for the other kinds.</summary>
    public string? Id => Text.StartsWith(IdPrefix, StringComparison.Ordinal) ? Text[IdPrefix.Length..] : null;

    public static JobKey OfId(string id) => new(IdPrefix + id);

    public static JobKey OfSequence(string name) => new(name);

    public static JobKey OfSeries(string name) => new(SeriesPrefix + name);

    /// <summary>Returns whether a name would be taken for a key of another kind.</summary>
    public static bool IsReserved(string sequence) =>
        sequence.StartsWith(IdPrefix, StringComparison.Ordinal)
        || sequence.StartsWith(SeriesPrefix, StringComparison.Ordinal);
}

/// <summary>A job's place in the line of a sequence or a series. The lowest one is the first.</summary>
internal readonly record struct JobPlace(JobKey Key, ulong Order);
