using Google.Protobuf;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Meta;

namespace TiKvActors.Regions.Apply;

/// <summary>The batch to which a region's entries are applied. It is written as a whole or not at all.</summary>
internal interface IApplyBatch
{
    /// <param name="cf">Empty means <c>default</c>.</param>
    /// <param name="key">Without the engine's <c>z</c> prefix.</param>
    void Put(string cf, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value);

    /// <summary>Puts a row whose value may replace that in the record cache.</summary>
    void Put(string cf, ByteString key, ByteString value);

    void Delete(string cf, ByteString key);

    void DeleteRange(string cf, ByteString startKey, ByteString endKey);

    /// <summary>Deletes the region's rows in all column families.</summary>
    void DeleteData(Region region);

    void PutRegionState(RegionLocalState state);

    void PutApplyState(ulong regionId, RaftApplyState state);

    /// <returns>
    /// The region's state, including what this batch has put; null if this store has never known the region.
    /// </returns>
    RegionLocalState? ReadRegionState(ulong regionId);

    /// <returns>The state in the engine, without what this batch has put; null if none.</returns>
    RaftApplyState? ReadApplyState(ulong regionId);

    IMutableMetaRows Meta { get; }
}
