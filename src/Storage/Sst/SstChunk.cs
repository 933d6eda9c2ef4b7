using Google.Protobuf;

namespace TiKvActors.Storage.Sst;

/// <summary>The next bytes of a series of SST files, on their way to another store.</summary>
/// <param name="Index">The position of the chunk in the series, from 0.</param>
/// <param name="FileHash">The hash of the whole file if the chunk ends it; otherwise null.</param>
/// <param name="Last">True for the last chunk, which may be empty.</param>
internal sealed record SstChunk(ulong Index, ColumnFamily Family, ByteString Data, ulong? FileHash, bool Last);
