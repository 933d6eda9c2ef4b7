using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Apply;

/// <summary>What an applier has written of a region since it was registered.</summary>
/// <param name="Bytes">The size of all keys and values in writes and deletions.</param>
/// <param name="Rows">The number of writes and deletions.</param>
/// <param name="Stored">
/// The part that makes the region larger: no deletions, and no locks, which are deleted soon.
/// </param>
/// <param name="DeletedRows">The number of deletions of single rows, without those of locks.</param>
internal readonly record struct WrittenTotals(long Bytes, long Rows, RangeSize Stored, long DeletedRows = 0);
