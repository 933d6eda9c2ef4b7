using System.Runtime.InteropServices;
using Google.Protobuf;

namespace TiKvActors.Storage.Caching;

/// <summary>
/// A part of a <see cref="RecordCache"/>: a hash table in native memory. When it is full, it admits only keys that were
/// offered shortly before, so a scan evicts nothing. It evicts by the clock algorithm. It begins with an eighth of its
/// capacity, and takes more only if enough reads hit. Keys that were only written use free memory, and give way to any
/// key that is read. Thread-safe.
/// </summary>
internal sealed unsafe class RecordShard(long capacityBytes) : IDisposable
{
    private const int MinBuckets = 16;

    /// <summary>Limits the harm of keys that were chosen to collide.</summary>
    private const int MaxChainLength = 8;

    /// <summary>The memory of the allocator's header, and of up to two buckets.</summary>
    private const int EntryOverheadBytes = 48;

    /// <summary>The number of reads after which a full shard decides whether it grows.</summary>
    private const int SampleReads = 1024;

    /// <summary>
    /// A shard grows if this many of its reads would hit at full size, assuming that hits grow with the size. Otherwise
    /// the block cache makes better use of the memory.
    /// </summary>
    private const double MinHitRatio = 0.6;

    /// <summary>A larger value takes longer to copy than to find in the engine.</summary>
    private readonly long _maxEntryBytes = Math.Min(capacityBytes / 4, 32 << 10);
    private readonly Lock _gate = new();

    /// <summary>The number of the newest change of any key with the slot's hash.</summary>
    private readonly long[] _lastChanges = new long[256];

    /// <summary>Null until the first record is added. The length is a power of two.</summary>
    private Bucket* _buckets;
    private int _bucketCount;
    private int _entryCount;
    private int _hand;

    /// <summary>The number of entries whose use is <see cref="Use.OnlyWritten"/>.</summary>
    private int _onlyWritten;
    private int _onlyWrittenHand;

    /// <summary>The hits of entries that were only written until then.</summary>
    private long _firstHits;

    /// <summary>The counts when the current sample began; null if none has.</summary>
    private (long Hits, long FirstHits, long Misses)? _sampleStart;

    private enum Content : byte
    {
        /// <summary>Only the key and its newest timestamp.</summary>
        None,

        /// <summary>A long value whose write record has not followed yet.</summary>
        Prewritten,
        Committed,
    }

    private enum Use : byte
    {
        OnlyWritten,

        /// <summary>Not read since it was added, or since the hand has passed it.</summary>
        Idle,
        Read,
    }

    private struct Bucket
    {
        public Entry* First;

        /// <summary>The hash of the last key that the full shard has refused.</summary>
        public ulong Refused;
    }

    /// <summary>The key and the value follow.</summary>
    private struct Entry
    {
        public Entry* Next;
        public ulong Hash;

        /// <summary>Snapshots with at least this stamp have the value, unless a later range has changed it.</summary>
        public long Stamp;

        /// <summary>The start timestamp of a prewritten value, or the commit timestamp of a committed one.</summary>
        public ulong ValueTs;
        public ulong NewestTs;
        public int ValueBytes;
        public ushort KeyBytes;
        public Content Content;
        public Use Use;
    }

    public long LimitBytes { get; private set; } = Math.Max(capacityBytes / 8, Math.Min(capacityBytes, 64 << 10));

    public long UsedBytes { get; private set; }

    public long Hits { get; private set; }

    public long Misses { get; private set; }

    /// <param name="ranges">Must have been read after the snapshot was taken.</param>
    public CachedRecord? Find(ulong hash, ReadOnlySpan<byte> key, long stamp, ChangedRanges ranges)
    {
        lock (_gate)
        {
            var entry = FindValid(hash, key, stamp, ranges);
            if (entry is null || entry->Content != Content.Committed)
            {
                Misses++;
                return null;
            }

            Hits++;
            if (entry->Use == Use.OnlyWritten)
            {
                _onlyWritten--;
                _firstHits++;
            }

            entry->Use = Use.Read;
            return new CachedRecord(ByteString.CopyFrom(ValueOf(entry)), entry->ValueTs, entry->NewestTs);
        }
    }

    public void Add(ulong hash, ReadOnlySpan<byte> key, CachedRecord record, long stamp)
    {
        var bytes = ChargeFor(key.Length, record.Value.Length);
        if (bytes > _maxEntryBytes)
            return;
        lock (_gate)
        {
            if (LastChangeOf(hash) > stamp)
                return;
            // The commit that was expected may never come.
            var link = FindLink(hash);
            if (link is not null && (*link)->Content == Content.None)
                Remove(link);
            if (!PrepareBucket(hash))
                return;
            if (UsedBytes + bytes > LimitBytes)
                RaiseLimitIfItPays();
            if (UsedBytes + bytes > LimitBytes && _onlyWritten == 0 && BucketOf(hash)->Refused != hash)
            {
                BucketOf(hash)->Refused = hash;
                return;
            }

            var entry = new Entry
            {
                Hash = hash,
                Stamp = stamp,
                ValueTs = record.CommitTs,
                NewestTs = record.NewestTs,
                Content = Content.Committed,
                Use = Use.Idle,
            };
            Insert(entry, key, record.Value.Span);
        }
    }

    /// <summary>Leaves an eighth free, so that writers don't take the room that an eviction has made.</summary>
    public bool HasRoomFor(ulong hash, int keyBytes, int valueBytes, long stamp)
    {
        var bytes = ChargeFor(keyBytes, valueBytes);
        lock (_gate)
        {
            return bytes <= _maxEntryBytes
                && UsedBytes + bytes <= LimitBytes - (LimitBytes / 8)
                && LastChangeOf(hash) <= stamp
                && FindLink(hash) is null;
        }
    }

    public void Expect(ulong hash, ReadOnlySpan<byte> key, ulong newestTs, long stamp)
    {
        lock (_gate)
        {
            if (!HasRoomFor(hash, key.Length, valueBytes: 0, stamp) || !PrepareBucket(hash))
                return;
            var entry = new Entry
            {
                Hash = hash,
                Stamp = stamp,
                NewestTs = newestTs,
                Content = Content.None,
                Use = Use.OnlyWritten,
            };
            Insert(entry, key, []);
        }
    }

    /// <summary>
    /// Gives a key's entry a new value, for the snapshots that will contain the change. Removes the entry instead if it
    /// doesn't prove that this is the newest value.
    /// </summary>
    /// <param name="stamp">The number up to which all changes have ended.</param>
    /// <param name="ranges">Must include those of this change.</param>
    public void Replace(ulong hash, NewVersion version, long number, long stamp, ChangedRanges ranges)
    {
        lock (_gate)
        {
            LastChangeOf(hash) = Math.Max(LastChangeOf(hash), number);
            var link = FindLink(hash);
            if (link is null)
                return;
            var old = *link;
            // The engine may order two running changes of a key differently.
            var hasOtherChange = old->Stamp > stamp && old->Stamp != number;
            if (
                hasOtherChange
                || !version.Key.SequenceEqual(KeyOf(old))
                || ranges.MayAffect(version.Key, old->Stamp)
                || version.CommitTs <= old->NewestTs
            )
            {
                Remove(link);
                return;
            }

            var entry = *old with
            {
                Stamp = number,
                ValueTs = version.CommitTs ?? version.StartTs,
                NewestTs = version.CommitTs ?? old->NewestTs,
                Content = version.CommitTs is null ? Content.Prewritten : Content.Committed,
            };
            if (version.Value is null && old->Content == Content.Prewritten && old->ValueTs == version.StartTs)
            {
                *old = entry;
                return;
            }

            Remove(link);
            if (version.Value is not { } value)
                return;
            var bytes = ChargeFor(version.Key.Length, value.Length);
            if (bytes <= _maxEntryBytes && (entry.Use != Use.OnlyWritten || UsedBytes + bytes <= LimitBytes))
                Insert(entry, version.Key, value.Span);
        }
    }

    /// <summary>Removes a key, and keeps snapshots without the change from adding it again.</summary>
    public void Invalidate(ulong hash, long number)
    {
        lock (_gate)
        {
            LastChangeOf(hash) = Math.Max(LastChangeOf(hash), number);
            var link = FindLink(hash);
            if (link is not null)
                Remove(link);
        }
    }

    public void Dispose()
    {
        lock (_gate)
        {
            while (_entryCount > 0)
                AdvanceHand();
            NativeMemory.Free(_buckets);
            _buckets = null;
            _bucketCount = 0;
        }
    }

    private static long ChargeFor(int keyBytes, int valueBytes) =>
        (long)sizeof(Entry) + EntryOverheadBytes + keyBytes + valueBytes;

    private static Span<byte> KeyOf(Entry* entry) => new(entry + 1, entry->KeyBytes);

    private static Span<byte> ValueOf(Entry* entry) => new((byte*)(entry + 1) + entry->KeyBytes, entry->ValueBytes);

    /// <summary>Evicts other entries if necessary, first those that were only written.</summary>
    private void Insert(Entry fields, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        var bytes = ChargeFor(key.Length, value.Length);
        while (UsedBytes + bytes > LimitBytes && _onlyWritten > 0)
            AdvanceOnlyWrittenHand();
        while (UsedBytes + bytes > LimitBytes)
            AdvanceHand();
        var bucket = BucketOf(fields.Hash);
        var entry = (Entry*)NativeMemory.Alloc((nuint)(sizeof(Entry) + key.Length + value.Length));
        *entry = fields with
        {
            Next = bucket->First,
            KeyBytes = checked((ushort)key.Length),
            ValueBytes = value.Length,
        };
        key.CopyTo(KeyOf(entry));
        value.CopyTo(ValueOf(entry));
        bucket->First = entry;
        _entryCount++;
        _onlyWritten += fields.Use == Use.OnlyWritten ? 1 : 0;
        UsedBytes += bytes;
    }

    /// <returns>False if the chain is too long, or has the hash. So no two entries have the same.</returns>
    private bool PrepareBucket(ulong hash)
    {
        if (_entryCount == _bucketCount)
            AddBuckets();
        var length = 0;
        for (var entry = BucketOf(hash)->First; entry is not null; entry = entry->Next)
        {
            if (entry->Hash == hash)
                return false;
            length++;
        }

        return length < MaxChainLength;
    }

    private ref long LastChangeOf(ulong hash) => ref _lastChanges[(hash >> 32) % (ulong)_lastChanges.Length];

    private Bucket* BucketOf(ulong hash) => _buckets + (hash & (ulong)(_bucketCount - 1));

    /// <returns>The pointer that leads to the entry with the hash; null if there is none.</returns>
    private Entry** FindLink(ulong hash)
    {
        if (_entryCount == 0)
            return null;
        var link = &BucketOf(hash)->First;
        while (*link is not null && (*link)->Hash != hash)
            link = &(*link)->Next;
        return *link is null ? null : link;
    }

    private Entry* FindValid(ulong hash, ReadOnlySpan<byte> key, long stamp, ChangedRanges ranges)
    {
        var link = FindLink(hash);
        if (link is null)
            return null;
        var entry = *link;
        if (entry->Stamp > stamp || !key.SequenceEqual(KeyOf(entry)))
            return null;
        if (ranges.Newest <= entry->Stamp)
            return entry;
        if (ranges.MayAffect(key, entry->Stamp))
        {
            Remove(link);
            return null;
        }

        // Later hits needn't check the same ranges.
        entry->Stamp = stamp;
        return entry;
    }

    private void Remove(Entry** link)
    {
        var entry = *link;
        *link = entry->Next;
        _entryCount--;
        _onlyWritten -= entry->Use == Use.OnlyWritten ? 1 : 0;
        UsedBytes -= ChargeFor(entry->KeyBytes, entry->ValueBytes);
        NativeMemory.Free(entry);
    }

    /// <summary>Evicts the entries of the next bucket that were not read since the hand last passed it.</summary>
    private void AdvanceHand()
    {
        _hand = (_hand + 1) % _bucketCount;
        var link = &_buckets[_hand].First;
        while (*link is not null)
        {
            if ((*link)->Use != Use.Read)
            {
                Remove(link);
                continue;
            }

            (*link)->Use = Use.Idle;
            link = &(*link)->Next;
        }
    }

    /// <summary>Evicts the entries of the next bucket that were only written.</summary>
    private void AdvanceOnlyWrittenHand()
    {
        _onlyWrittenHand = (_onlyWrittenHand + 1) % _bucketCount;
        var link = &_buckets[_onlyWrittenHand].First;
        while (*link is not null)
        {
            if ((*link)->Use == Use.OnlyWritten)
                Remove(link);
            else
                link = &(*link)->Next;
        }
    }

    private void RaiseLimitIfItPays()
    {
        _sampleStart ??= (Hits, _firstHits, Misses);
        var hits = Hits - _sampleStart.Value.Hits;
        var reads = hits + Misses - _sampleStart.Value.Misses;
        if (reads < SampleReads)
            return;
        // Keys that were only written could give way instead. They are worth more memory only if reads find them.
        if (_onlyWritten > 0)
            hits = _firstHits - _sampleStart.Value.FirstHits;
        _sampleStart = null;
        if (hits >= MinHitRatio * reads * LimitBytes / capacityBytes)
            LimitBytes = Math.Min(2 * LimitBytes, capacityBytes);
    }

    private void AddBuckets()
    {
        var old = _buckets;
        var oldCount = _bucketCount;
        var count = Math.Max(2 * oldCount, MinBuckets);
        _buckets = (Bucket*)NativeMemory.AllocZeroed((nuint)count, (nuint)sizeof(Bucket));
        _bucketCount = count;
        for (var i = 0; i < oldCount; i++)
        {
            while (old[i].First is not null)
            {
                var entry = old[i].First;
                old[i].First = entry->Next;
                var bucket = BucketOf(entry->Hash);
                entry->Next = bucket->First;
                bucket->First = entry;
            }
        }

        NativeMemory.Free(old);
    }
}
