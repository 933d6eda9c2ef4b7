using System.Diagnostics.CodeAnalysis;
using Google.Protobuf;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Storage.Mvcc;

/// <summary>The type byte of a lock record.</summary>
internal enum LockKind : byte
{
    Put = (byte)'P',
    Delete = (byte)'D',
    Lock = (byte)'L',
    Pessimistic = (byte)'S',
}

/// <summary>
/// The record in the lock CF while a transaction has locked a key. It has TiKV's format: kind, primary key, start
/// timestamp and TTL, then tagged fields in a fixed order. Decoding stops at an unknown tag. Compare TiKV's
/// components/txn_types/src/lock.rs.
/// </summary>
internal sealed record LockRecord
{
    private const string File = "data (lock)";

    // Enough for all fields of limited length, which take at most 362 bytes.
    private const int MaxFixedBytes = 384;
    private const int MaxStackBytes = 1024;

    // The estimated memory of the objects of a lock, and of each secondary key.
    private const int ObjectBytes = 200;
    private const int KeyObjectBytes = 64;

    public LockRecord() { }

    [SetsRequiredMembers]
    private LockRecord(ref RecordParser from)
    {
        Kind = (LockKind)from.ReadByte();
        if (Kind is not (LockKind.Put or LockKind.Delete or LockKind.Lock or LockKind.Pessimistic))
            throw from.Damaged($"unknown lock type 0x{(byte)Kind:x2}");
        Primary = from.ReadCompact();
        StartTs = from.ReadVarint();
        if (!from.IsAtEnd)
            TtlMs = from.ReadVarint();
        while (!from.IsAtEnd)
        {
            switch ((char)from.ReadByte())
            {
                case 'v':
                    ShortValue = ByteString.CopyFrom(from.ReadShort());
                    break;
                case 'f':
                    ForUpdateTs = from.ReadUInt64();
                    break;
                case 't':
                    TxnSize = from.ReadUInt64();
                    break;
                case 'c':
                    MinCommitTs = from.ReadUInt64();
                    break;
                case 'a':
                    UseAsyncCommit = true;
                    Secondaries = ReadSecondaries(ref from);
                    break;
                case 'r':
                    RollbackTs = ReadTimestamps(ref from);
                    break;
                case 'l':
                    LastChange = new LastChange(from.ReadUInt64(), from.ReadVarint());
                    break;
                case 's':
                    TxnSource = from.ReadVarint();
                    break;
                case 'F':
                    IsLockedWithConflict = true;
                    break;
                case 'N':
                    RefusesPushes = true;
                    break;
                default:
                    // The tag comes from a newer version of the program, so the rest can't be read.
                    return;
            }
        }
    }

    public required LockKind Kind { get; init; }

    /// <summary>The primary key as a user key (with its API V2 prefix, if it has one), not memcomparable.</summary>
    public required ByteString Primary { get; init; }

    public required ulong StartTs { get; init; }

    /// <summary>The TTL in milliseconds, counted from the physical part of <see cref="StartTs"/>.</summary>
    public ulong TtlMs { get; init; }

    /// <summary>
    /// The value, if it has at most <see cref="WriteRecord.MaxShortValueBytes"/>. Longer values are already in the
    /// default CF.
    /// </summary>
    public ByteString? ShortValue { get; init; }

    /// <summary>Not 0 if the transaction is pessimistic.</summary>
    public ulong ForUpdateTs { get; init; }

    public ulong TxnSize { get; init; }

    /// <summary>A lower bound for the commit timestamp of the transaction.</summary>
    public ulong MinCommitTs { get; init; }

    public bool UseAsyncCommit { get; init; }

    /// <summary>The user keys of the secondaries. Only set in the lock on the primary key of an async commit.</summary>
    public IReadOnlyList<ByteString> Secondaries { get; init; } = [];

    /// <summary>
    /// Start timestamps of transactions that were rolled back while this lock existed. If this transaction commits at
    /// one of them, its commit record takes the place of that transaction's rollback record.
    /// </summary>
    public IReadOnlyList<ulong> RollbackTs { get; init; } = [];

    public LastChange LastChange { get; init; }

    public ulong TxnSource { get; init; }

    /// <summary>
    /// True for a pessimistic lock that was acquired although the key has a version newer than the request's for-update
    /// timestamp.
    /// </summary>
    public bool IsLockedWithConflict { get; init; }

    /// <summary>
    /// True if readers may not raise <see cref="MinCommitTs"/> any more. TiKV has no such field, and would skip it.
    /// </summary>
    public bool RefusesPushes { get; init; }

    /// <summary>The estimated memory of the lock.</summary>
    public int MemoryBytes =>
        ObjectBytes + MaxVariableBytes() + (ShortValue?.Length ?? 0) + (Secondaries.Count * KeyObjectBytes);

    public byte[] Encode()
    {
        var maxBytes = MaxFixedBytes + MaxVariableBytes();
        var to = new RecordWriter(maxBytes <= MaxStackBytes ? stackalloc byte[MaxStackBytes] : new byte[maxBytes]);
        to.WriteByte((byte)Kind);
        to.WriteCompact(Primary);
        to.WriteVarint(StartTs);
        to.WriteVarint(TtlMs);
        if (ShortValue is not null)
        {
            to.WriteByte((byte)'v');
            to.WriteShort(ShortValue);
        }
        WriteTagged(ref to, 'f', ForUpdateTs);
        WriteTagged(ref to, 't', TxnSize);
        WriteTagged(ref to, 'c', MinCommitTs);
        WriteLists(ref to);
        if (LastChange.IsKnown)
        {
            to.WriteByte((byte)'l');
            to.WriteUInt64(LastChange.CommitTs);
            to.WriteVarint(LastChange.Versions);
        }
        if (TxnSource != 0)
        {
            to.WriteByte((byte)'s');
            to.WriteVarint(TxnSource);
        }
        if (IsLockedWithConflict)
            to.WriteByte((byte)'F');
        if (RefusesPushes)
            to.WriteByte((byte)'N');
        return to.ToArray();
    }

    /// <exception cref="CorruptionException">The bytes are not a lock record.</exception>
    public static LockRecord Decode(ReadOnlySpan<byte> regionKey, ReadOnlySpan<byte> stored)
    {
        var from = new RecordParser(stored, File, regionKey);
        return new LockRecord(ref from);
    }

    /// <summary>
    /// Returns the description of the lock for a response to a client. It omits the secondaries, which may be long:
    /// clients get them with the status of the transaction.
    /// </summary>
    public LockInfo ToLockInfo(ByteString userKey) =>
        new()
        {
            PrimaryLock = Primary,
            LockVersion = StartTs,
            Key = userKey,
            LockTtl = TtlMs,
            TxnSize = TxnSize,
            LockType = OpOf(Kind),
            LockForUpdateTs = ForUpdateTs,
            UseAsyncCommit = UseAsyncCommit,
            MinCommitTs = MinCommitTs,
        };

    /// <inheritdoc cref="ToLockInfo(ByteString)"/>
    public LockInfo ToLockInfo(ReadOnlySpan<byte> regionKey) =>
        ToLockInfo(UnsafeByteOperations.UnsafeWrap(Memcomparable.Decode(regionKey)));

    public static Op OpOf(LockKind kind) =>
        kind switch
        {
            LockKind.Put => Op.Put,
            LockKind.Delete => Op.Del,
            LockKind.Lock => Op.Lock,
            _ => Op.PessimisticLock,
        };

    private int MaxVariableBytes()
    {
        var bytes = Primary.Length + (RollbackTs.Count * sizeof(ulong));
        for (var i = 0; i < Secondaries.Count; i++)
            bytes += Varint.MaxBytes + Secondaries[i].Length;
        return bytes;
    }

    private static void WriteTagged(ref RecordWriter to, char tag, ulong value)
    {
        if (value == 0)
            return;
        to.WriteByte((byte)tag);
        to.WriteUInt64(value);
    }

    private void WriteLists(ref RecordWriter to)
    {
        if (UseAsyncCommit)
        {
            to.WriteByte((byte)'a');
            to.WriteVarint((ulong)Secondaries.Count);
            for (var i = 0; i < Secondaries.Count; i++)
                to.WriteCompact(Secondaries[i]);
        }
        if (RollbackTs.Count > 0)
        {
            to.WriteByte((byte)'r');
            to.WriteVarint((ulong)RollbackTs.Count);
            for (var i = 0; i < RollbackTs.Count; i++)
                to.WriteUInt64(RollbackTs[i]);
        }
    }

    private static ByteString[] ReadSecondaries(ref RecordParser from)
    {
        var keys = new ByteString[from.ReadCount(itemBytes: 1)];
        for (var i = 0; i < keys.Length; i++)
            keys[i] = from.ReadCompact();
        return keys;
    }

    private static ulong[] ReadTimestamps(ref RecordParser from)
    {
        var timestamps = new ulong[from.ReadCount(sizeof(ulong))];
        for (var i = 0; i < timestamps.Length; i++)
            timestamps[i] = from.ReadUInt64();
        return timestamps;
    }
}
