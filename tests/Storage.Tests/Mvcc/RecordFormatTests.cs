using Google.Protobuf;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Storage.Tests.Mvcc;

/// <summary>
/// Compares encoded records with TiKV's format byte by byte. The hexadecimal strings were derived from that format by
/// hand.
/// </summary>
public class RecordFormatTests
{
    public static IEnumerable<ITheoryDataRow> Writes =>
        new TheoryData<string, WriteRecord>
        {
            // type, start_ts 291 as a varint, 'v' with length and value
            {
                "50 A302 76 01 76",
                new WriteRecord
                {
                    Kind = WriteKind.Put,
                    StartTs = 291,
                    ShortValue = Text("v"),
                }
            },
            {
                "50 01 76 00",
                new WriteRecord
                {
                    Kind = WriteKind.Put,
                    StartTs = 1,
                    ShortValue = ByteString.Empty,
                }
            },
            {
                "50 FFFFFFFFFFFFFFFFFF01",
                new WriteRecord { Kind = WriteKind.Put, StartTs = ulong.MaxValue }
            },
            {
                "44 01",
                new WriteRecord { Kind = WriteKind.Delete, StartTs = 1 }
            },
            { "52 05", WriteRecord.Rollback(5, isProtected: false) },
            { "52 05 76 01 70", WriteRecord.Rollback(5, isProtected: true) },
            {
                "4C 07 6C 0000000000000010 03",
                new WriteRecord
                {
                    Kind = WriteKind.Lock,
                    StartTs = 7,
                    LastChange = new LastChange(16, 3),
                }
            },
            {
                "4C 07 6C 0000000000000000 01",
                new WriteRecord
                {
                    Kind = WriteKind.Lock,
                    StartTs = 7,
                    LastChange = LastChange.None,
                }
            },
            {
                "50 01 76 01 61 52 46 0000000000000009 6C 0000000000000008 02 53 05",
                new WriteRecord
                {
                    Kind = WriteKind.Put,
                    StartTs = 1,
                    ShortValue = Text("a"),
                    HasOverlappedRollback = true,
                    GcFence = 9,
                    LastChange = new LastChange(8, 2),
                    TxnSource = 5,
                }
            },
            {
                "50 01 46 0000000000000000",
                new WriteRecord
                {
                    Kind = WriteKind.Put,
                    StartTs = 1,
                    GcFence = 0,
                }
            },
        };

    public static IEnumerable<ITheoryDataRow> Locks =>
        new TheoryData<string, LockRecord>
        {
            // type, primary with the zig-zag length 6, start_ts, 3,000 ms
            {
                "50 06 616263 05 B817 76 01 78",
                Lock(LockKind.Put) with
                {
                    Primary = Text("abc"),
                    StartTs = 5,
                    TtlMs = 3000,
                    ShortValue = Text("x"),
                }
            },
            { "44 02 6B 01 00", Lock(LockKind.Delete) },
            { "4C 02 6B 01 00", Lock(LockKind.Lock) },
            {
                "53 02 6B 01 00 66 000000000000000A 74 0000000000000002 63 000000000000000B 46",
                Lock(LockKind.Pessimistic) with
                {
                    ForUpdateTs = 10,
                    TxnSize = 2,
                    MinCommitTs = 11,
                    IsLockedWithConflict = true,
                }
            },
            {
                "50 02 6B 01 00 63 000000000000000B 61 02 02 61 04 6263 72 01 0000000000000007 6C 0000000000000008 "
                    + "02 73 09",
                Lock(LockKind.Put) with
                {
                    MinCommitTs = 11,
                    UseAsyncCommit = true,
                    Secondaries = [Text("a"), Text("bc")],
                    RollbackTs = [7],
                    LastChange = new LastChange(8, 2),
                    TxnSource = 9,
                }
            },
            { "50 02 6B 01 00 61 00", Lock(LockKind.Put) with { UseAsyncCommit = true } },
        };

    [Theory]
    [MemberData(nameof(Writes))]
    internal void Write_records_are_stored_as_TiKV_stores_them(string stored, WriteRecord record)
    {
        Assert.Equal(Bytes(stored), record.Encode());
        Assert.Equal(record, WriteRecord.Decode("k"u8, Bytes(stored)));
    }

    [Theory]
    [MemberData(nameof(Locks))]
    internal void Locks_are_stored_as_TiKV_stores_them(string stored, LockRecord record)
    {
        Assert.Equal(Bytes(stored), record.Encode());
        AssertSame(record, LockRecord.Decode("k"u8, Bytes(stored)));
    }

    [Fact]
    public void Unknown_tag_and_all_bytes_after_it_are_ignored()
    {
        Assert.Equal(
            new WriteRecord
            {
                Kind = WriteKind.Put,
                StartTs = 1,
                ShortValue = Text("a"),
            },
            WriteRecord.Decode("k"u8, Bytes("50 01 76 01 61 7A FF 52"))
        );
        AssertSame(
            Lock(LockKind.Put) with
            {
                TxnSize = 3,
            },
            LockRecord.Decode("k"u8, Bytes("50 02 6B 01 00 74 0000000000000003 67 01"))
        );
    }

    [Theory]
    [InlineData("")]
    [InlineData("50")]
    [InlineData("5A 01")]
    [InlineData("50 8080808080808080808001")]
    [InlineData("50 01 76 02 61")]
    [InlineData("50 01 46 00000000000009")]
    [InlineData("4C 01 6C 0000000000000010")]
    public void A_damaged_write_record_is_named_with_its_key(string stored) =>
        Assert.Contains(
            "key \"the key\"",
            Assert.Throws<CorruptionException>(() => WriteRecord.Decode("the key"u8, Bytes(stored))).Message
        );

    [Theory]
    [InlineData("")]
    [InlineData("51 02 6B 01 00")]
    [InlineData("50 04 6B")]
    [InlineData("50 02 6B")]
    [InlineData("50 02 6B 01 00 61 FFFFFFFF0F 02 61")]
    [InlineData("50 02 6B 01 00 72 02 0000000000000007")]
    public void A_damaged_lock_is_named_with_its_key(string stored) =>
        Assert.Contains(
            "key \"the key\"",
            Assert.Throws<CorruptionException>(() => LockRecord.Decode("the key"u8, Bytes(stored))).Message
        );

    [Fact]
    public void Encoded_record_is_decoded_unchanged()
    {
        var random = new Random(1);
        for (var i = 0; i < 10_000; i++)
        {
            var write = RandomWrite(random);
            Assert.Equal(write, WriteRecord.Decode("k"u8, write.Encode()));
            var record = RandomLock(random);
            AssertSame(record, LockRecord.Decode("k"u8, record.Encode()));
        }
    }

    [Fact]
    public void Damaged_record_is_refused_or_decoded_as_another_one()
    {
        var random = new Random(Fuzz.Seed);
        byte[][] corpus =
        [
            .. Enumerable
                .Range(0, 200)
                .Select(i => i % 2 == 0 ? RandomWrite(random).Encode() : RandomLock(random).Encode()),
        ];
        Fuzz.Run(random, corpus, bytes =>
        {
            IgnoreCorruption(() => WriteRecord.Decode("k"u8, bytes));
            IgnoreCorruption(() => LockRecord.Decode("k"u8, bytes));
        });

        static void IgnoreCorruption(Action decode)
        {
            try
            {
                decode();
            }
            catch (CorruptionException)
            {
                // A damaged record may be refused with this exception, but with no other.
            }
        }
    }

    private static WriteRecord RandomWrite(Random random) =>
        new()
        {
            Kind = (WriteKind)"PDLR"[random.Next(4)],
            StartTs = Number(random),
            ShortValue = random.Next(2) == 0 ? null : RandomBytes(random, WriteRecord.MaxShortValueBytes),
            HasOverlappedRollback = random.Next(2) == 0,
            GcFence = random.Next(2) == 0 ? null : Number(random),
            LastChange = new LastChange(Number(random), Number(random)),
            TxnSource = Number(random),
        };

    private static LockRecord RandomLock(Random random)
    {
        var isAsync = random.Next(2) == 0;
        return new LockRecord
        {
            Kind = (LockKind)"PDLS"[random.Next(4)],
            Primary = RandomBytes(random, 2_000),
            StartTs = Number(random),
            TtlMs = Number(random),
            ShortValue = random.Next(2) == 0 ? null : RandomBytes(random, WriteRecord.MaxShortValueBytes),
            ForUpdateTs = Number(random),
            TxnSize = Number(random),
            MinCommitTs = Number(random),
            UseAsyncCommit = isAsync,
            Secondaries = isAsync
                ? [.. Enumerable.Range(0, random.Next(20)).Select(_ => RandomBytes(random, 300))]
                : [],
            RollbackTs = [.. Enumerable.Range(0, random.Next(20)).Select(_ => Number(random))],
            LastChange = new LastChange(Number(random), Number(random)),
            TxnSource = Number(random),
            IsLockedWithConflict = random.Next(2) == 0,
        };
    }

    private static ulong Number(Random random) =>
        random.Next(3) == 0 ? 0 : (ulong)random.NextInt64() << random.Next(2) >> random.Next(64);

    private static ByteString RandomBytes(Random random, int max)
    {
        var bytes = new byte[random.Next(max + 1)];
        random.NextBytes(bytes);
        return ByteString.CopyFrom(bytes);
    }

    private static LockRecord Lock(LockKind kind) =>
        new()
        {
            Kind = kind,
            Primary = Text("k"),
            StartTs = 1,
        };

    /// <summary>Compares two locks. Their own equality would compare the lists by reference.</summary>
    private static void AssertSame(LockRecord expected, LockRecord actual)
    {
        Assert.Equal(expected.Secondaries, actual.Secondaries);
        Assert.Equal(expected.RollbackTs, actual.RollbackTs);
        Assert.Equal(expected, actual with { Secondaries = expected.Secondaries, RollbackTs = expected.RollbackTs });
    }

    private static ByteString Text(string text) => ByteString.CopyFromUtf8(text);

    private static byte[] Bytes(string hex) => Convert.FromHexString(hex.Replace(" ", "", StringComparison.Ordinal));
}
