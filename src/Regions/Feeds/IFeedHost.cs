using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Feeds;

/// <summary>What a <see cref="FeedHub"/> needs from its store.</summary>
internal interface IFeedHost
{
    ulong ClusterId { get; }

    APIVersion Mode { get; }

    /// <summary>The only kind of keys that the cluster has. Unknown if it may have both.</summary>
    KeyKind KeyKind { get; }

    IDataEngine Engine { get; }

    ReadProgressTable Progress { get; }

    MonotonicClock Clock { get; }

    /// <inheritdoc cref="Stores.PdTime.Milliseconds"/>
    long? PdMilliseconds { get; }

    /// <summary>Runs a round that advances the safe timestamps of these regions.</summary>
    void Advance(IReadOnlyList<ulong> regionIds);

    /// <summary>
    /// Resolves the expired locks in these regions, and passes their oldest ones to <see cref="FeedHub.NameBlocker"/>.
    /// </summary>
    void Unblock(IReadOnlyList<Region> regions);

    /// <summary>Asks for a split of a region that takes too long to scan for changes.</summary>
    void Shrink(ulong regionId);
}
