using System.IO.Hashing;
using System.Text;
using Google.Protobuf;
using TiKvActors.Coprocessor.Codecs;
using TiKvActors.Coprocessor.Jobs;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Coprocessor.Tests;

public sealed class CollationTests
{
    private const int Utf8Mb4Bin = 46;
    private const int General = 45;
    private const int Unicode = 224;
    private const int Utf8Unicode = 192;
    private const int Unicode0900 = 255;
    private const int GbkBin = 87;
    private const int GbkChinese = 28;

    public static TheoryData<int> Weighted => [General, Unicode, Unicode0900, GbkBin, GbkChinese];

    [Theory]
    [InlineData(Unicode0900, "Zoë Müller", "zoe MULLER", 0)]
    [InlineData(Unicode0900, "Maße", "masse", 0)]
    [InlineData(Unicode0900, "ßa", "sß", -1)]
    [InlineData(Unicode0900, "Cæsar", "caesar", 0)]
    [InlineData(Unicode0900, "e\u0301\0", "É", 0)]
    [InlineData(Unicode0900, "a\u0001b", "ab", 0)]
    [InlineData(Unicode0900, "ann ", "ann", 1)]
    [InlineData(Unicode0900, "a_", "a1", -1)]
    [InlineData(Unicode0900, "é", "ñ", -1)]
    [InlineData(Unicode0900, "한", "\u1112\u1161\u11AB", 0)]
    [InlineData(Unicode0900, "㍿", "株式会社", 0)]
    [InlineData(Unicode0900, "平", "㐀", -1)]
    [InlineData(Unicode0900, "🍎", "🍐", -1)]
    [InlineData(Unicode0900, "𝐀", "a", 0)]
    [InlineData(Unicode0900, "a\U000E0100", "a", 1)]
    [InlineData(Unicode0900, "a㍻", "a", 1)]
    [InlineData(Unicode0900, "a\uFFFDb", "A\uFFFDc", -1)]
    [InlineData(Unicode, "Maße", "MASSE  ", 0)]
    [InlineData(Unicode, "Cæsar", "caesar", 1)]
    [InlineData(Unicode, "a\t", "a", 1)]
    [InlineData(Unicode, "a\u00A0", "a ", 1)]
    [InlineData(Unicode, "🍎", "🍐", 0)]
    [InlineData(Unicode, "\uFFFD", "🍐", -1)]
    [InlineData(Unicode, "\uFFFD", "bob", -1)]
    [InlineData(Utf8Unicode, "Œuvre ", "oeuvre", 0)]
    [InlineData(GbkBin, "一", "丁", 1)]
    [InlineData(GbkBin, "丂", "啊", -1)]
    [InlineData(GbkBin, "a", "B", 1)]
    [InlineData(GbkBin, "北京 ", "北京", 0)]
    [InlineData(GbkBin, "€🍎", "??", 0)]
    [InlineData(GbkChinese, "北京", "上海", -1)]
    [InlineData(GbkChinese, "丂", "啊", 1)]
    [InlineData(GbkChinese, "Ab ", "aB", 0)]
    [InlineData(GbkChinese, "é", "e", 1)]
    [InlineData(GbkChinese, "\\", "[", 0)]
    [InlineData(GbkChinese, "\uFFFD", "bob", -1)]
    public void Functions_and_keys_order_strings_alike(int id, string a, string b, int order)
    {
        var isEqual = order == 0 ? 1 : 0;
        Assert.Equal(order, Evaluate(ScalarFuncSig.Strcmp, id, a, b));
        Assert.Equal(-order, Evaluate(ScalarFuncSig.Strcmp, id, b, a));
        Assert.Equal(order < 0 ? 1 : 0, Evaluate(ScalarFuncSig.Ltstring, id, a, b));
        Assert.Equal(isEqual, Evaluate(ScalarFuncSig.InString, id, a, "0", "zz", b, "m"));
        Assert.Equal(2 * isEqual, Evaluate(ScalarFuncSig.FieldString, id, a, "0", b));

        var collation = Collation.Of(-id);
        var key = collation.KeyOf(Encoding.UTF8.GetBytes(a));
        Assert.Equal(order, Math.Sign(key.SequenceCompareTo(collation.KeyOf(Encoding.UTF8.GetBytes(b)))));
    }

    [Theory]
    [InlineData(Unicode0900, "Crème brûlée", "creme%LEE", true)]
    [InlineData(Unicode0900, "Maße", "masse", false)]
    [InlineData(Unicode0900, "Maße", "MA_E", true)]
    [InlineData(Unicode0900, "Maße", "MAẞE", true)]
    [InlineData(Unicode0900, "e\u0301", "é", false)]
    [InlineData(Unicode0900, "e\u0301", "e\u0300", true)]
    [InlineData(Unicode0900, "𝐀", "a", true)]
    [InlineData(Unicode0900, "ab", "a％", false)]
    [InlineData(Unicode0900, "a％", "a\\%", true)]
    [InlineData(Unicode, "Ann ", "ann", false)]
    [InlineData(Unicode, "Ånn🍎", "a%🍎", true)]
    [InlineData(Unicode, "🍎", "🍐", false)]
    [InlineData(GbkBin, "北京", "_京", true)]
    [InlineData(GbkBin, "a", "A", false)]
    [InlineData(GbkBin, "€", "?", false)]
    [InlineData(GbkChinese, "a北京", "A%京", true)]
    [InlineData(GbkChinese, "北", "背", false)]
    public void Like_matches_character_by_character(int id, string text, string pattern, bool matches)
    {
        string[] arguments = [$"varchar:{text}", $"varchar:{pattern}", "int:92"];
        var call = new SqlCall(ScalarFuncSig.LikeSig, $"bigint collate {id}", arguments) { HasConstants = true };
        Assert.Equal(matches ? 1 : 0, call.Evaluate().Bits);
    }

    /// <summary>
    /// Notices any change of the weights. A new checksum is right only if <c>TidbTests</c> finds TiDB's weights.
    /// </summary>
    [Theory]
    [InlineData(Unicode0900, 0x464341BFu)]
    [InlineData(Unicode, 0x800C5BB7u)]
    [InlineData(GbkBin, 0x2CE079C9u)]
    [InlineData(GbkChinese, 0xE50C7FC2u)]
    public void All_characters_keep_their_verified_weights(int id, uint checksum)
    {
        var characters = Enumerable.Range(0, 0x110000).Where(Rune.IsValid).Select(char.ConvertFromUtf32);
        var key = Collation.Of(-id).KeyOf(Encoding.UTF8.GetBytes(string.Concat(characters)));
        Assert.Equal(checksum, Crc32.HashToUInt32(key));
    }

    [Theory]
    [MemberData(nameof(Weighted))]
    public void Comparison_agrees_with_the_keys_for_random_and_damaged_text(int id)
    {
        var random = new Random(Fuzz.Seed);
        var collation = Collation.Of(-id);
        string[] chunks = ["s", "S", "ß", "é", "è", " ", "\0", "\t", "~", "\u007F", "\u0301", "平", "㍻", "🍎", "🍐"];
        for (var i = 0; i < 20_000; i++)
        {
            var prefix = RandomText();
            byte[] a = [.. prefix, .. RandomText()];
            byte[] b = [.. prefix, .. RandomText()];
            var expected = Math.Sign(collation.KeyOf(a).SequenceCompareTo(collation.KeyOf(b)));
            if (Math.Sign(collation.Compare(a, b)) != expected)
                Assert.Fail($"seed {Fuzz.Seed}: {Convert.ToHexString(a)} and {Convert.ToHexString(b)}");
        }

        byte[] RandomText()
        {
            var text = Encoding.UTF8.GetBytes(string.Concat(random.GetItems(chunks, random.Next(4))));
            if (text.Length == 0 || random.Next(4) > 0)
                return text;
            return random.Next(2) == 0 ? text[1..] : text[..^1];
        }
    }

    [Theory]
    [MemberData(nameof(Weighted))]
    public void Comparison_allocates_no_memory(int id)
    {
        var collation = Collation.Of(-id);
        var before = GC.GetAllocatedBytesForCurrentThread();
        for (var i = 0; i < 1000; i++)
            collation.Compare("Straße 北京 🍎"u8, "STRAßE 北京 🍐"u8);

        // The runtime may allocate a little while it compiles the methods.
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 10_000);
    }

    [Theory]
    [InlineData(GbkBin, "AàéüāǜЯⅡ", "aàéüāǜяⅱ")]
    [InlineData(GbkChinese, "BⅫ", "bⅫ")]
    public void Gbk_keeps_the_letters_whose_other_case_it_lacks(int id, string upper, string lower)
    {
        Assert.Equal(upper, new SqlCall(ScalarFuncSig.UpperUtf8, "varchar", $"varchar collate {id}:{lower}").Outcome());
        Assert.Equal(lower, new SqlCall(ScalarFuncSig.LowerUtf8, "varchar", $"varchar collate {id}:{upper}").Outcome());
    }

    /// <param name="original">What the value of the entry has for the column.</param>
    [Theory]
    [InlineData(Unicode0900, "Zoë ", "Zoë ")]
    [InlineData(Unicode, "Zoë ", "Zoë ")]
    [InlineData(GbkChinese, "北京 ", "北京 ")]
    [InlineData(GbkBin, "北京 ", "北京 ")]
    [InlineData(Utf8Mb4Bin, "北京  ", "\u0002")]
    public void Index_of_a_clustered_table_restores_the_text(int id, string text, string original)
    {
        var sortKey = Collation.Of(-id).KeyOf(Encoding.UTF8.GetBytes(text));
        var restored = Encoding.UTF8.GetBytes(original);
        byte[] key = [.. new byte[19], 2, (byte)(2 * sortKey.Length), .. sortKey];
        byte[] value = [0, 125, 1, RowV2.Marker, 0, 1, 0, 0, 0, 1, (byte)restored.Length, 0, .. restored];

        var row = new IndexDecoder([TextColumn(id)], new EvalContext(new())).Decode(key, value);

        Assert.Equal(text, Assert.Single(row).ToString());
    }

    [Theory]
    [InlineData(Unicode0900, 2)]
    [InlineData(Unicode, 1)]
    [InlineData(GbkChinese, 2)]
    [InlineData(GbkBin, 3)]
    public void Statistics_count_equal_strings_once(int id, int distinct)
    {
        var columns = new AnalyzeColumnsReq { SketchSize = 100, ColumnsInfo = { TextColumn(id) } };
        var request = new AnalyzeReq { Tp = AnalyzeType.TypeFullSampling, ColReq = columns };
        byte[][] rows = [RowOf("Ann"u8), RowOf("ann"u8), RowOf("ann "u8), RowOf("Ann\0"u8)];

        var response = new RecordedRequest("", request.ToByteArray(), rows, []).Run(CoprocessorHandler.AnalyzeType);

        Assert.Equal(distinct, AnalyzeColumnsResp.Parser.ParseFrom(response).RowCollector.FmSketch[0].Hashset.Count);
    }

    [Fact]
    public void Unknown_collation_is_refused_with_the_names_of_the_others() =>
        Assert.Matches(
            "collation 278: .*utf8mb4_0900_ai_ci",
            Assert.Throws<UnsupportedRequestException>(() => Collation.Of(-278)).Message
        );

    private static long Evaluate(ScalarFuncSig signature, int id, params string[] texts)
    {
        var arguments = Array.ConvertAll(texts, text => $"varchar:{text}");
        return new SqlCall(signature, $"bigint collate {id}", arguments) { HasConstants = true }
            .Evaluate()
            .Bits;
    }

    private static ColumnInfo TextColumn(int id) =>
        new()
        {
            ColumnId = 1,
            Tp = (int)ColumnType.VarChar,
            Collation = -id,
        };

    private static byte[] RowOf(ReadOnlySpan<byte> text) =>
        new KvPair
        {
            Key = ByteString.CopyFrom(new byte[TableDecoder.IntegerKeyBytes]),
            Value = ByteString.CopyFrom([RowV2.Marker, 0, 1, 0, 0, 0, 1, (byte)text.Length, 0, .. text]),
        }.ToByteArray();
}
