using System.Buffers.Binary;
using System.IO.Hashing;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Raw;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Regions.Stores;

/// <summary>
/// Hashes the replicas of a store for consistency checks. The applier only pins the rows, and another thread reads
/// them. Thread-safe. See "Verifying replicas" in docs/internals/architecture.md. Compare TiKV's
/// components/raftstore/src/store/worker/consistency_check.rs.
/// </summary>
internal sealed class ReplicaHasher(
    IDataEngine engine,
    APIVersion mode,
    MonotonicClock clock,
    CancellationToken cancellationToken = default
) : IDisposable
{
    /// <summary>
    /// The maximum number of replicas that wait to be hashed. Each keeps write buffers and SST files alive.
    /// </summary>
    public const int MaxPinned = 8;

    /// <summary>
    /// A snapshot with a cursor for each column family. Unlike a snapshot, a cursor keeps values that have expired.
    /// </summary>
    private sealed class PinnedRows(IDataSnapshot snapshot) : IDisposable
    {
        public List<(ColumnFamily Family, IRangeCursor Cursor)> Families { get; } = [];

        public void Dispose()
        {
            Families.ForEach(f => f.Cursor.Dispose());
            snapshot.Dispose();
        }
    }

    private readonly HashSet<PinnedRows> _pinned = [];

    /// <summary>Releases the rows of the jobs that have not run. Called when no job runs or begins any more.</summary>
    public void Dispose()
    {
        lock (_pinned)
        {
            foreach (var rows in _pinned)
                rows.Dispose();
            _pinned.Clear();
        }
    }

    /// <summary>
    /// Pins the region's rows as they are now. The entry must be the last one of its region that is written.
    /// </summary>
    /// <returns>The job that reads the rows, and releases them. It may wait for disk I/O.</returns>
    public Func<PeerMessage.Hashed> Begin(ApplyEffect.HashWanted wanted)
    {
        if (TryPin(wanted) is not { } rows)
            return () => Without(wanted, $"its store has {MaxPinned} other replicas to hash");
        // Read the clock after the rows are pinned: whatever the store has dropped had expired a grace period before
        // now.
        if (
            mode != APIVersion.V1
            && clock.UnixSeconds >= wanted.Command.ExpiredAt + (ulong)RawValue.ExpiryGrace.TotalSeconds
        )
        {
            Release(rows);
            return () => Without(wanted, "it has applied the entry too late, or the clock of its store is ahead");
        }

        return () =>
        {
            try
            {
                return new PeerMessage.Hashed(wanted, Hash(wanted, rows), null);
            }
            catch (Exception e) when (DiskErrors.IsLocal(e))
            {
                return new PeerMessage.Hashed(wanted, new ReplicaHash { Problem = e.Message, IsUnreadable = true }, e);
            }
            finally
            {
                Release(rows);
            }
        };
    }

    private static PeerMessage.Hashed Without(ApplyEffect.HashWanted wanted, string problem) =>
        new(wanted, new ReplicaHash { Problem = problem }, null);

    private PinnedRows? TryPin(ApplyEffect.HashWanted wanted)
    {
        lock (_pinned)
        {
            if (_pinned.Count == MaxPinned)
                return null;
            var snapshot = engine.NewSnapshot();
            var rows = new PinnedRows(snapshot);
            _pinned.Add(rows);
            var start = wanted.Region.StartKey;
            var end = wanted.Region.EndKey;
            foreach (var family in ColumnFamilies.OfData)
                rows.Families.Add((family, snapshot.OpenCursor(family, start.Span, end.Span, fillCache: false)));
            return rows;
        }
    }

    private void Release(PinnedRows rows)
    {
        lock (_pinned)
            _pinned.Remove(rows);
        rows.Dispose();
    }

    private ReplicaHash Hash(ApplyEffect.HashWanted wanted, PinnedRows rows)
    {
        var hash = new XxHash3();
        var result = new ReplicaHash();
        var expiry = new ExpiryRule(mode, Before: (long)wanted.Command.ExpiredAt * 1000);
        Append(hash, wanted.Region.StartKey.Span);
        Append(hash, wanted.Region.EndKey.Span);
        Append(hash, wanted.Region.RegionEpoch.ToByteArray());
        foreach (var (family, cursor) in rows.Families)
        {
            for (cursor.SeekToFirst(); cursor.Valid; cursor.Next())
            {
                cancellationToken.ThrowIfCancellationRequested();
                var key = cursor.Key;
                var value = cursor.Value;
                if (expiry.Drops(key, value))
                    continue;
                hash.Append([(byte)family]);
                Append(hash, key);
                Append(hash, value);
                result.Rows++;
                result.Size += (ulong)(key.Length + value.Length);
            }
        }

        result.Hash = hash.GetCurrentHashAsUInt64();
        return result;
    }

    /// <summary>Appends the length, too, so that the hash depends on the boundary between key and value.</summary>
    private static void Append(XxHash3 hash, ReadOnlySpan<byte> bytes)
    {
        Span<byte> length = stackalloc byte[sizeof(int)];
        BinaryPrimitives.WriteInt32LittleEndian(length, bytes.Length);
        hash.Append(length);
        hash.Append(bytes);
    }
}
