using System.Globalization;
using System.Runtime.InteropServices;
using System.Text.RegularExpressions;
using Google.Protobuf;
using TiKvActors.Coprocessor.Expressions;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Tests;

/// <summary>
/// Evaluates one signature on values that are written as text. A signature counts as tested if it is a value in the
/// data of a theory. Such a theory is <c>internal</c>, because <see cref="ScalarFuncSig"/> is.
/// </summary>
/// <param name="ResultType">
/// A name of <see cref="ColumnType"/>, as in <c>bigint unsigned</c>, <c>decimal(10,2)</c>, <c>datetime(3)</c>,
/// <c>varchar binary</c>, <c>varchar charset gbk</c> or <c>varchar collate 45</c>.
/// </param>
/// <param name="Arguments">
/// Each is a type, a colon and a value, as in <c>date:2024-02-29</c>. A type alone is NULL. The value of a binary
/// string is hexadecimal, and that of a vector is a list such as <c>1,2.5</c>.
/// </param>
internal sealed partial record SqlCall(ScalarFuncSig Signature, string ResultType, params string[] Arguments)
{
    /// <summary>The flags that TiDB sends for a SELECT.</summary>
    public const ulong SelectFlags = 0b1_1110_0010;

    private const uint UnsignedFlag = 1 << 5;
    private const int BinaryCollation = 63;
    private const int DefaultCollation = 46;

    public EvalContext EvalContext { get; init; } = new(new DAGRequest { Flags = SelectFlags });

    /// <summary>True if the arguments are constants of the plan, and false if they come from a row.</summary>
    public bool HasConstants { get; init; }

    public Datum Evaluate()
    {
        var type = ParseType(ResultType);
        var call = new FunctionCall(type, Array.ConvertAll(Arguments, ParseArgument), EvalContext, ByteString.Empty);
        var evaluate = FunctionRegistry.Find(Signature)(call);
        return evaluate([]).WithSign(type.IsUnsigned);
    }

    /// <summary>
    /// Returns the value as text with the codes of its warnings, such as <c>NULL, warning 1292</c>, or the code of the
    /// error, such as <c>error 1690</c>.
    /// </summary>
    public string Outcome()
    {
        try
        {
            var value = Format(Evaluate(), ParseType(ResultType));
            return value + string.Concat(EvalContext.Warnings.Select(warning => $", warning {warning.Code}"));
        }
        catch (SqlException e)
        {
            return $"error {(int)e.Code}";
        }
    }

    private static string Format(Datum value, SqlType type) =>
        value.Kind switch
        {
            DatumKind.Null => "NULL",
            DatumKind.String when type.IsBinary => Convert.ToHexString(value.Bytes),
            DatumKind.Duration => value.Duration.Format(type.Fsp),
            DatumKind.Vector => VectorFunctions.Format(value, new EvalContext(new DAGRequest())),
            _ => value.ToString(),
        };

    private static SqlType ParseType(string text)
    {
        var match = TypePattern().Match(text);
        if (!match.Success)
            throw new FormatException($"'{text}' is not a type");
        var code = Enum.Parse<ColumnType>(match.Groups["name"].Value, ignoreCase: true);
        var hasFsp = code is ColumnType.DateTime or ColumnType.Timestamp or ColumnType.Time;
        var isBinary = match.Groups["binary"].Success;
        var charset = match.Groups["charset"] is { Success: true } named ? named.Value : "utf8mb4";
        return SqlType.Of(
            new FieldType
            {
                Tp = (int)code,
                Flag = match.Groups["unsigned"].Success ? UnsignedFlag : 0,
                Flen = hasFsp ? -1 : Number("first", absent: -1),
                Decimal = Number(hasFsp ? "first" : "second", absent: -1),
                Collate = -Number("collation", absent: isBinary ? BinaryCollation : DefaultCollation),
                Charset = isBinary ? "binary" : charset,
            }
        );

        int Number(string group, int absent) =>
            match.Groups[group].Success ? int.Parse(match.Groups[group].Value, CultureInfo.InvariantCulture) : absent;
    }

    private static SqlTime ParseTime(string text, SqlType type)
    {
        var (whole, microseconds) = SplitFraction(text);
        long[] parts = [.. whole.Split('-', ' ', ':').Select(long.Parse), 0, 0, 0];
        var date = (parts[0] * 13 + parts[1]) << 5 | parts[2];
        var clock = parts[3] << 12 | parts[4] << 6 | parts[5];
        return SqlTime.Unpack(date << 41 | clock << 24 | microseconds, type);
    }

    private static SqlDuration ParseDuration(string text)
    {
        var (whole, microseconds) = SplitFraction(text.TrimStart('-'));
        var seconds = whole.Split(':').Select(long.Parse).Aggregate((sum, part) => sum * 60 + part);
        var sign = text.StartsWith('-') ? -1 : 1;
        return new SqlDuration(sign * (seconds * 1_000_000 + microseconds) * 1000);
    }

    private static Datum ParseVector(string text)
    {
        var parts = text.Split(',', StringSplitOptions.RemoveEmptyEntries);
        var elements = Array.ConvertAll(parts, part => float.Parse(part, CultureInfo.InvariantCulture));
        return Datum.OfVector(MemoryMarshal.AsBytes(elements.AsSpan()).ToArray());
    }

    private static (string Whole, long Microseconds) SplitFraction(string text)
    {
        var parts = $"{text}.".Split('.');
        return (parts[0], long.Parse(parts[1].PadRight(SqlTime.MaxFsp, '0'), CultureInfo.InvariantCulture));
    }

    [GeneratedRegex(
        @"^(?<name>\w+)(\((?<first>\d+)(,(?<second>\d+))?\))?"
            + @"(?<unsigned> unsigned)?(?<binary> binary)?( charset (?<charset>\w+))?( collate (?<collation>\d+))?$"
    )]
    private static partial Regex TypePattern();

    private Expression ParseArgument(string text)
    {
        var parts = text.Split(':', 2);
        var type = ParseType(parts[0]);
        var value = parts.Length == 1 ? Datum.Null : ParseValue(parts[1], type);
        if (HasConstants)
            return new Expression(type, _ => value, value);
        return new Expression(type, _ => value) { IsColumn = true };
    }

    private Datum ParseValue(string text, SqlType type) =>
        type.Kind switch
        {
            DatumKind.Int => Datum.OfInteger((long)Int128.Parse(text, CultureInfo.InvariantCulture), type.IsUnsigned),
            DatumKind.Real => (Datum)double.Parse(text, CultureInfo.InvariantCulture),
            DatumKind.Decimal => (Datum)NumberText.ParseDecimal(text, out _),
            DatumKind.String when type.IsBinary => (Datum)Convert.FromHexString(text),
            DatumKind.String => (Datum)text,
            DatumKind.Time => (Datum)ParseTime(text, type),
            DatumKind.Duration => (Datum)ParseDuration(text),
            DatumKind.Json => (Datum)JsonText.Parse(((Datum)text).Memory, EvalContext),
            DatumKind.Vector => ParseVector(text),
            _ => throw new FormatException($"a value of kind {type.Kind} can't be written as text"),
        };
}
