using System.ComponentModel;
using System.Globalization;
using System.Runtime.Serialization;
using System.Text.Json.Serialization;
using TiKvActors.Client.Serialization;

namespace TiKvActors.Client;

/// <summary>
/// A position in the history of a cluster's transactional keys, from which a watch resumes. Store it as a string, or in
/// a serialized object.
/// </summary>
[DataContract]
[JsonConverter(typeof(WatchCursorJsonConverter))]
[TypeConverter(typeof(DictionaryKeyConverter))]
public readonly record struct WatchCursor
{
    internal WatchCursor(ulong clusterId, ulong timestamp, ulong startTimestamp)
    {
        ClusterId = clusterId;
        Timestamp = timestamp;
        StartTimestamp = startTimestamp;
    }

    /// <summary>The commit timestamp up to which changes were delivered.</summary>
    public ulong Timestamp { get; }

    /// <summary>0 if the cursor fits any cluster.</summary>
    internal ulong ClusterId { get; }

    /// <summary>
    /// Transactions can share a commit timestamp. If not 0, only those that began up to this timestamp were delivered.
    /// </summary>
    internal ulong StartTimestamp { get; }

    /// <summary>The era of the cluster's timeline in which the watch ran; 0 if unknown.</summary>
    internal ulong Era { get; init; }

    /// <summary>The highest commit timestamp of the changes that were delivered; 0 if none.</summary>
    internal ulong LastCommit { get; init; }

    /// <summary>The form for serializers that follow data contracts, such as Akka's default one.</summary>
    [DataMember(IsRequired = true)]
    internal string Text
    {
        get => ToString();
        init => this = Parse(value);
    }

    /// <summary>
    /// Returns the position after all commits up to a timestamp: that of a snapshot, or from a
    /// <see cref="ClusterClock"/>.
    /// </summary>
    public static WatchCursor At(ulong timestamp) => new(0, timestamp, 0);

    /// <summary>Reads the result of <see cref="ToString"/>.</summary>
    /// <exception cref="FormatException">The text is something else.</exception>
    public static WatchCursor Parse(string text) =>
        TryParse(text, out var cursor) ? cursor : throw new FormatException($"\"{text}\" is not the cursor of a watch");

    /// <summary>Reads the result of <see cref="ToString"/>.</summary>
    /// <returns>False if the text is something else.</returns>
    public static bool TryParse(string? text, out WatchCursor cursor)
    {
        var numbers = Array.ConvertAll((text ?? "").Split('.'), part =>
            ulong.TryParse(part, NumberStyles.None, CultureInfo.InvariantCulture, out var n) ? n : (ulong?)null
        );
        if (numbers.Length == 3)
            numbers = [numbers[0], numbers[1], 0, 0, numbers[2]];
        // The cluster comes last, so that a string that was cut short is refused.
        if (
            numbers is [{ } commit and <= long.MaxValue, { } start, { } era, { } last and <= long.MaxValue, { } cluster]
            && start <= commit
        )
        {
            cursor = new WatchCursor(cluster, commit, start) { Era = era, LastCommit = last };
            return true;
        }

        cursor = default;
        return false;
    }

    /// <summary>Returns the cursor as numbers with dots between them.</summary>
    public override string ToString() =>
        Era == 0
            ? $"{Timestamp}.{StartTimestamp}.{ClusterId}"
            : $"{Timestamp}.{StartTimestamp}.{Era}.{LastCommit}.{ClusterId}";
}
