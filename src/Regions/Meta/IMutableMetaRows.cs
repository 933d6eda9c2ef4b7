namespace TiKvActors.Regions.Meta;

internal interface IMetaReader
{
    /// <returns>Null if there is no such key.</returns>
    byte[]? Get(byte[] key);
}

/// <summary>
/// The rows that the meta group's state machine reads and changes. The keys are those of
/// <see cref="Storage.MetaRegion"/>. Reads see all earlier changes, even those that are not written yet.
/// </summary>
internal interface IMutableMetaRows : IMetaReader
{
    void Put(byte[] key, byte[] value);

    void Delete(byte[] key);

    /// <summary>Deletes the keys in [start, end).</summary>
    void DeleteRange(byte[] start, byte[] end);
}

/// <summary>A consistent view of the state machine's rows.</summary>
internal interface IMetaView : IMetaReader
{
    /// <summary>
    /// Returns the values of the keys in [start, end), ascending by key. They are read while they are enumerated.
    /// </summary>
    IEnumerable<byte[]> Values(byte[] start, byte[] end);
}
