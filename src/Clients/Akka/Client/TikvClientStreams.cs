using Akka;
using Akka.Streams.Dsl;

namespace TiKvActors.Client;

/// <summary>Offers a client's watches to Akka.Streams.</summary>
public static class TikvClientStreams
{
    /// <summary>
    /// Returns the updates of <see cref="ITikvClient.WatchAsync"/> as a source. Each materialization is its own watch,
    /// which ends with its stream. Back-pressure reaches the stores, which then send nothing more; it never slows
    /// writers.
    /// </summary>
    /// <exception cref="InvalidRequestException">The range is empty, or the options contradict each other.</exception>
    public static Source<WatchUpdate, NotUsed> WatchSource(
        this ITikvClient client,
        KeyRange range,
        WatchOptions? options = null
    )
    {
        ArgumentNullException.ThrowIfNull(client);
        var updates = client.WatchAsync(range, options);
        return Source.From(() => updates);
    }
}
