using System.Buffers.Binary;
using System.Numerics;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Storage.Engines;

/// <summary>The first damage in a log file.</summary>
/// <param name="Offset">The position of the first record that can't be read.</param>
/// <param name="NextRecord">The position of the next intact record after the damage; null if none.</param>
/// <param name="HasFlippedBit">
/// True if the damaged record was written completely and has changed since. An interrupted write can't cause that.
/// </param>
/// <param name="HangsRocksDb">True if RocksDB would never finish reading the damaged record.</param>
internal sealed record WalDamage(
    string File,
    long Offset,
    long FileBytes,
    string What,
    long? NextRecord,
    bool HasFlippedBit,
    bool HangsRocksDb
);

/// <summary>
/// Reads RocksDB's WALs, and its MANIFEST, which has the same format, to distinguish a torn tail from damage. RocksDB's
/// recovery modes can't do that: one mistakes garbage at the end for damage, another mistakes damage for the end. A
/// file consists of blocks of 32 KiB, and a block of fragments: masked CRC-32C (4 bytes), length (2), type (1),
/// payload. A record is either one Full fragment, or a First one, any number of Middle ones and a Last one. If less
/// than a header fits at the end of a block, it is filled with zeros.
/// </summary>
internal static class WalVerifier
{
    private const int BlockBytes = 32 << 10;
    private const int HeaderBytes = 7;
    private const uint Polynomial = 0x82f63b78;
    private const uint Mask = 0xa282ead8;

    /// <summary>
    /// The fewest zero bytes at the end of a MANIFEST that count as a torn write. An intact record may end in a zero.
    /// </summary>
    private const int MinZeroedBytes = 8;

    private enum Fragment : byte
    {
        None = 0,
        Full = 1,
        First = 2,
        Middle = 3,
        Last = 4,

        /// <summary>A whole record at the start of a log that describes the previous log.</summary>
        Predecessor = 130,
    }

    /// <summary>
    /// Truncates the torn tail of a log in which every write was synced before the next one began; the truncation is
    /// durable. In such a log, only the last record of the newest file can come from a write that a power failure has
    /// interrupted, and that write was never acknowledged. Anything else that can't be read may have been acknowledged,
    /// and so may a last record that was written completely. A last record with more than one wrong bit can't be
    /// distinguished from an interrupted write.
    /// </summary>
    /// <returns>The part that was cut off; null if the log was complete.</returns>
    /// <exception cref="CorruptionException"/>
    public static WalDamage? CutTornEnd(string directory)
    {
        var files = FilesOf(directory);
        for (var i = 0; i < files.Count; i++)
        {
            if (Check(files[i]) is not { } damage)
                continue;
            if (
                (
                    CheckTornTail(damage)
                    ?? (i < files.Count - 1 ? $"the newer log {Path.GetFileName(files[i + 1])} exists" : null)
                ) is
                { } reason
            )
                throw Refusal(damage, $"{reason}: acknowledged entries are lost");
            DurableFile.Cut(damage.File, damage.Offset);
            return damage;
        }

        return null;
    }

    /// <summary>
    /// Truncates each log of a directory at its first damage, for RocksDB's point-in-time recovery; the truncations are
    /// durable. RocksDB must not see the damage itself: it skips zeros, and it never returns from some garbage
    /// (<see cref="HangsRocksDb"/>).
    /// </summary>
    /// <returns>The damage in the oldest log that had any; null if all logs were complete.</returns>
    public static WalDamage? CutAtDamage(string directory)
    {
        var damages = FilesOf(directory).Select(Check).OfType<WalDamage>().ToList();
        // One byte of the record stays. RocksDB then sees that the log is incomplete, and does not continue with a
        // newer one.
        foreach (var damage in damages)
            DurableFile.Cut(damage.File, damage.Offset + 1);
        return damages.FirstOrDefault();
    }

    /// <summary>
    /// Gives an existing database an empty log if it has none, as after a crash in its first start. RocksDB refuses
    /// such a database if it verifies logs (<see cref="EngineOptions.TrackAndVerifyWals"/>).
    /// </summary>
    public static void CreateIfMissing(string directory)
    {
        if (File.Exists(Path.Combine(directory, "CURRENT")) && FilesOf(directory).Count == 0)
            File.WriteAllBytes(Path.Combine(directory, "000000.log"), []);
    }

    /// <summary>
    /// Checks the MANIFEST for damage that RocksDB doesn't detect. RocksDB mistakes a record with a wrong length for
    /// the last one, and opens the database in its state before that record. Only the last record may be torn: RocksDB
    /// handles that, because nothing depends on that record yet. Zeros at the end of the file are cut off first.
    /// </summary>
    /// <exception cref="CorruptionException"/>
    public static void CheckManifest(string directory)
    {
        var current = Path.Combine(directory, "CURRENT");
        if (!File.Exists(current))
            return;
        var name = File.ReadAllText(current).TrimEnd('\n');
        if (!name.StartsWith("MANIFEST-", StringComparison.Ordinal))
            throw new CorruptionException(current, "the file names no MANIFEST");
        var manifest = Path.Combine(directory, name);
        if (!File.Exists(manifest))
            throw new CorruptionException(current, $"the file names {name}, which does not exist");
        CutZeroedEnd(manifest);
        if (
            Check(manifest) is { } damage
            && (CheckTornTail(damage) ?? (damage.HangsRocksDb ? "its type is damaged" : null)) is { } reason
        )
            throw Refusal(damage, $"{reason}: it is unknown which files belong to the store");
    }

    /// <summary>
    /// Cuts off the zeros that a power failure leaves if a file has grown, but its last pages were not written. RocksDB
    /// accepts a last record that is cut short, but refuses one that ends in these zeros.
    /// </summary>
    private static void CutZeroedEnd(string manifest)
    {
        var bytes = File.ReadAllBytes(manifest);
        var end = bytes.AsSpan().LastIndexOfAnyExcept((byte)0) + 1;
        if (bytes.Length - end >= MinZeroedBytes && Check(manifest) is { } damage)
            DurableFile.Cut(manifest, Math.Max(end, damage.Offset));
    }

    /// <summary>Returns the first damage in a log; null if every record can be read.</summary>
    private static WalDamage? Check(string file)
    {
        var bytes = File.ReadAllBytes(file);
        long? record = null;
        for (var at = 0L; at < bytes.Length; )
        {
            var blockLeft = BlockBytes - (int)(at % BlockBytes);
            if (blockLeft < HeaderBytes)
            {
                at += blockLeft;
                continue;
            }

            var what = Read(bytes, at, out var type, out var length);
            var hasFlippedBit = what is not null && HasFlippedBit(bytes, at);
            what ??= CheckFragmentOrder(type, record is not null);
            if (what is not null)
            {
                var next = NextRecord(bytes, type is Fragment.Full or Fragment.First ? at : at + 1);
                return new WalDamage(
                    file,
                    record ?? at,
                    bytes.Length,
                    what,
                    next,
                    hasFlippedBit,
                    HangsRocksDb(bytes, at)
                );
            }

            record = type switch
            {
                Fragment.First => at,
                Fragment.Middle => record,
                _ => null,
            };
            at += HeaderBytes + length;
        }

        return record is { } unfinished
            ? new WalDamage(file, unfinished, bytes.Length, "the record is cut off", null, false, false)
            : null;
    }

    /// <returns>The reason why the damage can't come from an interrupted write; null if it may.</returns>
    private static string? CheckTornTail(WalDamage damage) =>
        damage switch
        {
            { NextRecord: { } next } => $"another record begins at offset {next}",
            { HasFlippedBit: true } => "only one bit is wrong, so the record had been written completely",
            _ => null,
        };

    private static CorruptionException Refusal(WalDamage damage, string reason) =>
        new(damage.File, $"offset {damage.Offset}: {damage.What}, and {reason}");

    private static List<string> FilesOf(string directory) =>
        Directory.Exists(directory)
            ? Directory
                .GetFiles(directory, "*.log")
                .OrderBy(f => ulong.TryParse(Path.GetFileNameWithoutExtension(f), out var number) ? number : 0)
                .ToList()
            : [];

    /// <returns>A description of what is wrong with the fragment; null if it is intact.</returns>
    private static string? Read(byte[] bytes, long at, out Fragment type, out int length)
    {
        type = Fragment.None;
        length = 0;
        if (bytes.Length - at < HeaderBytes)
            return "the file ends within a header";
        var header = bytes.AsSpan((int)at, HeaderBytes);
        if (header.IndexOfAnyExcept((byte)0) < 0)
            return "zeros in place of a record";
        length = BinaryPrimitives.ReadUInt16LittleEndian(header[4..]);
        if (HeaderBytes + length > BlockBytes - (int)(at % BlockBytes))
            return $"a record length of {length} bytes, which exceeds the block";
        if (at + HeaderBytes + length > bytes.Length)
            return "the file ends within a record";
        var stored = BinaryPrimitives.ReadUInt32LittleEndian(header);
        if (stored != Masked(Crc32C(bytes.AsSpan((int)at + HeaderBytes - 1, length + 1))))
            return "checksum mismatch";
        type = (Fragment)header[6];
        return null;
    }

    private static string? CheckFragmentOrder(Fragment type, bool isWithinRecord) =>
        type switch
        {
            Fragment.Full or Fragment.First or Fragment.Predecessor when isWithinRecord => "the record has no end",
            Fragment.Middle or Fragment.Last when !isWithinRecord => "the record has no beginning",
            Fragment.Full or Fragment.First or Fragment.Middle or Fragment.Last or Fragment.Predecessor => null,
            _ => $"a record of unknown type {(byte)type}",
        };

    /// <summary>
    /// Returns the position of the next intact record; null if none. Lengths can't be trusted after damage, so the
    /// search tries every byte as the start of a record and checks the checksum.
    /// </summary>
    private static long? NextRecord(byte[] bytes, long from)
    {
        for (var at = from; at <= bytes.Length - HeaderBytes; at++)
        {
            if (
                bytes[at + 6] is (byte)Fragment.Full or (byte)Fragment.First
                && BlockBytes - at % BlockBytes >= HeaderBytes
                && Read(bytes, at, out _, out _) is null
            )
                return at;
        }

        return null;
    }

    /// <summary>
    /// Returns true if exactly one bit of the fragment is wrong. An interrupted write looks like that about as rarely
    /// as it has the right checksum by chance.
    /// </summary>
    private static bool HasFlippedBit(byte[] bytes, long at)
    {
        var left = Math.Min(bytes.Length - at, BlockBytes - at % BlockBytes);
        if (left < HeaderBytes)
            return false;
        var fragment = bytes.AsSpan((int)at, (int)left);
        var stored = BinaryPrimitives.ReadUInt32LittleEndian(fragment);
        var length = BinaryPrimitives.ReadUInt16LittleEndian(fragment[4..]);
        for (var bit = 0; bit < 16; bit++)
        {
            var other = length ^ 1 << bit;
            if (HeaderBytes + other <= left && stored == Masked(Crc32C(fragment.Slice(HeaderBytes - 1, other + 1))))
                return true;
        }

        if (HeaderBytes + length > left)
            return false;
        var covered = fragment.Slice(HeaderBytes - 1, length + 1);
        var crc = Crc32C(covered);
        if (BitOperations.IsPow2(stored ^ Masked(crc)))
            return true;
        // A wrong bit changes the checksum independently of all other bits. One position further from the end, the
        // change is shifted by one more step of the CRC.
        var difference = crc ^ BitOperations.RotateLeft(stored - Mask, 15);
        var effect = 1u;
        for (var bit = 0; bit < covered.Length * 8; bit++)
        {
            effect = effect >> 1 ^ ((effect & 1) != 0 ? Polynomial : 0);
            if (effect == difference)
                return true;
        }

        return false;
    }

    /// <summary>
    /// Returns true if the fragment has one of the types of recycled logs. In any other log, RocksDB 11.12 reads such a
    /// header repeatedly (<c>ReadPhysicalRecord</c> in db/log_reader.cc).
    /// </summary>
    private static bool HangsRocksDb(byte[] bytes, long at) =>
        bytes.Length - at >= HeaderBytes && bytes[at + 6] is (>= 5 and <= 8) or 11 or 131;

    private static uint Masked(uint crc) => BitOperations.RotateRight(crc, 15) + Mask;

    private static uint Crc32C(ReadOnlySpan<byte> bytes)
    {
        var crc = uint.MaxValue;
        for (; bytes.Length >= 8; bytes = bytes[8..])
            crc = BitOperations.Crc32C(crc, BinaryPrimitives.ReadUInt64LittleEndian(bytes));
        foreach (var b in bytes)
            crc = BitOperations.Crc32C(crc, b);
        return ~crc;
    }
}
