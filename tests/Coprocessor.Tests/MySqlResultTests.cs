using Google.Protobuf;
using TiKvActors.Coprocessor.Expressions;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Tests;

/// <summary>
/// Tests results on which MySQL and TiKV agree against TiDB, and their neighbours. The values are those of MySQL 8.4.
/// </summary>
public sealed class MySqlResultTests
{
    private const ulong WarnOfTruncation = 2;

    private static readonly SqlType _integer = new(ColumnType.BigInt);
    private static readonly SqlType _real = new(ColumnType.Double);
    private static readonly SqlType _decimal = new(ColumnType.Decimal, Length: 10, Scale: 2);
    private static readonly SqlType _text = new(ColumnType.VarChar);
    private static readonly SqlType _json = new(ColumnType.Json);

    private readonly EvalContext _context = new(new DAGRequest { Flags = WarnOfTruncation });

    [Fact]
    public void Invalid_byte_does_not_match_other_texts() =>
        Assert.True(Collation.Of(-45).Compare("alice"u8, [0xFF]) < 0);

    [Theory]
    [InlineData("alice", "\uFFFD", -1)]
    [InlineData("\uFFFD", "bob", 1)]
    [InlineData("a\uFFFDb", "a\uFFFDc", -1)]
    [InlineData("\uFFFDa", "\uFFFD", 1)]
    [InlineData("a\uFFFDb", "A\uFFFDB ", 0)]
    [InlineData("😀", "\uFFFD", 0)]
    public void Replacement_character_is_compared_like_any_other(string a, string b, int order)
    {
        var generalCi = _integer with { CollationId = -45 };
        Assert.Equal(order, Evaluate(ScalarFuncSig.Strcmp, generalCi, a, b).Bits);
        Assert.All(
            [ScalarFuncSig.Eqstring, ScalarFuncSig.NullEqstring, ScalarFuncSig.InString, ScalarFuncSig.FieldString],
            function => Assert.Equal(order == 0 ? 1 : 0, Evaluate(function, generalCi, a, b).Bits)
        );
    }

    [Fact]
    public void Zero_minus_the_smallest_integer_overflows() =>
        Assert.Equal("error 1690", Outcome(ScalarFuncSig.MinusInt, _integer, 0, long.MinValue));

    [Theory]
    [InlineData(2, long.MaxValue, "bc")]
    [InlineData(-1, long.MaxValue, "c")]
    [InlineData(2, long.MinValue, "")]
    [InlineData(long.MaxValue, long.MaxValue, "")]
    public void Substring_takes_any_length(long position, long length, string expected)
    {
        Assert.Equal(expected, Outcome(ScalarFuncSig.Substring3Args, _text, "abc", position, length));
        Assert.Equal(expected, Outcome(ScalarFuncSig.Substring3ArgsUtf8, _text, "abc", position, length));
    }

    [Theory]
    [InlineData("2", "3", 0.666666666)]
    [InlineData("1", "300000", 0.000003333)]
    public void Quotient_keeps_its_hidden_digits_as_a_double(string a, string b, double expected)
    {
        var quotient = Evaluate(ScalarFuncSig.DivideDecimal, _decimal, DecimalOf(a), DecimalOf(b));
        Assert.Equal(expected, Evaluate(ScalarFuncSig.CastDecimalAsReal, _real, quotient).Real);
        Assert.Equal(expected, Evaluate(ScalarFuncSig.CastDecimalAsJson, _json, quotient).Json.Real);
    }

    [Theory]
    [InlineData("1e-30")]
    [InlineData("-1e-30")]
    public void Product_without_digits_is_false_and_its_negation_is_zero(string factor)
    {
        var product = DecimalOf(factor).Multiply(DecimalOf("1e-30"));
        Assert.Equal("0", Outcome(ScalarFuncSig.DecimalIsTrue, _integer, product));
        Assert.Equal("1", Outcome(ScalarFuncSig.Eqdecimal, _integer, product.Negate(), SqlDecimal.Zero));
    }

    [Theory]
    [InlineData("\u00A01", "0.00, warning 1292")]
    [InlineData("1\u00A0", "1.00, warning 1292")]
    [InlineData("1e\n2", "1.00, warning 1292")]
    [InlineData("1e 2", "100.00")]
    [InlineData("\n1 ", "1.00")]
    [InlineData("0.0001", "0.00")]
    public void Text_is_cast_to_a_decimal(string text, string expected) =>
        Assert.Equal(expected, Outcome(ScalarFuncSig.CastStringAsDecimal, _decimal, text));

    [Fact]
    public void Nul_after_a_number_is_reported() =>
        Assert.Equal("1, warning 1292", Outcome(ScalarFuncSig.CastStringAsReal, _real, "1\02"));

    [Fact]
    public void Empty_string_is_false_without_a_warning()
    {
        Assert.False(ControlFlow.IsTrue("", _context));
        Assert.Empty(_context.Warnings);
    }

    [Theory]
    [InlineData(-500, 0, "-00:00:01")]
    [InlineData(-1250, 1, "-00:00:01.3")]
    [InlineData(-1240, 1, "-00:00:01.2")]
    [InlineData(1250, 1, "00:00:01.3")]
    public void Time_is_rounded_half_away_from_zero(long milliseconds, int fsp, string expected)
    {
        var time = new SqlDuration(milliseconds * 1_000_000);
        Assert.Equal(expected, Outcome(ScalarFuncSig.CastDurationAsDuration, new(ColumnType.Time, Scale: fsp), time));
    }

    [Fact]
    public void Difference_of_zero_dates_is_null_without_a_warning() =>
        Assert.Equal("Null", Outcome(ScalarFuncSig.DateDiff, _integer, new SqlTime(0), new SqlTime(0)));

    [Theory]
    [InlineData("[1.0, 0.0, -0.0, 100000000000000.0]")]
    [InlineData("[1e16, -1.2345678901234568e16, 1e20, 1e21, 1.5e300]")]
    [InlineData("[1, 2.5, 0.00001, -1.5e-16, 1234567890123456.5]")]
    [InlineData("\"\\b\\f\\n\\u0001\"")]
    [InlineData("\"\u2028\u2029\uFFFD\"")]
    public void Json_is_printed_as_it_was_written(string text) =>
        Assert.Equal(text, Outcome(ScalarFuncSig.CastJsonAsString, _text, JsonOf(text)));

    [Theory]
    [InlineData("1.000000001", "1", "0")]
    [InlineData("0", "1e-9", "0")]
    [InlineData("1.0", "1", "1")]
    public void Json_integer_does_not_equal_a_nearby_double(string a, string b, string expected) =>
        Assert.Equal(expected, Outcome(ScalarFuncSig.Eqjson, _integer, JsonOf(a), JsonOf(b)));

    [Theory]
    [InlineData("""{"*": 1, "a": 2}""", "$.\"*\"", "1")]
    [InlineData("""{"a": 2}""", "$.\"*\"", "Null")]
    [InlineData("""{"*": 1, "a": 2}""", "$.*", "[1, 2]")]
    [InlineData("[1, 2, 3]", "$[last to last]", "[3]")]
    [InlineData("[1, 2, 3]", "$[last to 5]", "[3]")]
    [InlineData("[1, 2, 3]", "$\u00A0[0]", "error 3143")]
    public void Json_path_finds_its_values(string document, string path, string expected) =>
        Assert.Equal(expected, Outcome(ScalarFuncSig.JsonExtractSig, _json, JsonOf(document), path));

    [Theory]
    [InlineData("$[0 to 1]", "2")]
    [InlineData("$[*]", "3")]
    [InlineData("$.*", "Null")]
    public void Json_length_counts_the_matches_of_a_wildcard(string path, string expected) =>
        Assert.Equal(expected, Outcome(ScalarFuncSig.JsonLengthSig, _integer, JsonOf("[1, 2, 3]"), path));

    [Theory]
    [InlineData("[1e400]", "0")]
    [InlineData("""["\ud800"]""", "0")]
    [InlineData("""["\ud800\u0041"]""", "0")]
    [InlineData("""{"\udc00": 1}""", "0")]
    [InlineData("""["\ud83d\ude00", "\\ud800", 1e308]""", "1")]
    [InlineData("", "0")]
    [InlineData("1 2", "0")]
    public void Valid_json_has_finite_numbers_and_whole_characters(string text, string expected) =>
        Assert.Equal(expected, Outcome(ScalarFuncSig.JsonValidStringSig, _integer, text));

    private static SqlDecimal DecimalOf(string text) => NumberText.ParseDecimal(text, out _);

    private Json JsonOf(Datum text) => JsonText.Parse(text.Memory, _context);

    private Datum Evaluate(ScalarFuncSig function, SqlType result, params Datum[] arguments)
    {
        // These functions go by the kinds of their arguments' values, not by declared types.
        var expressions = Array.ConvertAll(arguments, value => new Expression(new(ColumnType.Null), _ => value));
        return FunctionRegistry.Find(function)(new FunctionCall(result, expressions, _context, ByteString.Empty))([]);
    }

    /// <summary>Returns the value as text with the codes of its warnings, or the code of the error.</summary>
    private string Outcome(ScalarFuncSig function, SqlType result, params Datum[] arguments)
    {
        try
        {
            var value = Casts.ToText(Evaluate(function, result, arguments), result, _context);
            return $"{value}{string.Concat(_context.Warnings.Select(warning => $", warning {warning.Code}"))}";
        }
        catch (SqlException e)
        {
            return $"error {(int)e.Code}";
        }
    }
}
