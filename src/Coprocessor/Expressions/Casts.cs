using System.Globalization;
using Google.Protobuf;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>
/// Converts values to a type, and fits them to its length, scale and sign. <see cref="TimeCasts"/> has the casts to
/// dates and durations.
/// </summary>
internal sealed class Casts(FunctionCall call)
{
    private static readonly MessageParser<InUnionMetadata> _metadataParser =
        InUnionMetadata.Parser.WithDiscardUnknownFields(true);

    private readonly SqlType _from = call[0].Type;
    private readonly SqlType _to = call.Type;
    private readonly EvalContext _context = call.EvalContext;

    /// <summary>
    /// True for a cast to the type of a UNION's column. If that is unsigned, negative numbers become 0.
    /// </summary>
    private readonly bool _isInUnion = _metadataParser.ParseFrom(call.Metadata).InUnion;

    private bool ClampsNegative => _isInUnion && _to.IsUnsigned;

    public static void AddTo(FunctionRegistry table)
    {
        Add([.. FunctionRegistry.Numbers, DatumKind.String, DatumKind.Json], DatumKind.Int, cast => cast.AsInteger);
        Add(FunctionRegistry.Kinds, DatumKind.Real, cast => cast.AsReal);
        Add(FunctionRegistry.Kinds, DatumKind.Decimal, cast => cast.AsDecimal);
        Add(FunctionRegistry.Kinds, DatumKind.String, cast => cast.AsString);
        Add(FunctionRegistry.Kinds, DatumKind.Json, cast => cast.JsonConverter());
        table.Add("CastVectorFloat32AsString", call => call.Map(DatumKind.Vector, new Casts(call).VectorAsString));

        void Add(DatumKind[] sources, DatumKind target, Func<Casts, Func<Datum, Datum>> converter)
        {
            foreach (var source in sources)
                table.Add($"Cast{source}As{target}", call => call.Map(source, converter(new Casts(call))));
        }
    }

    public static double ToReal(Datum value, SqlType type, EvalContext context) =>
        value.Kind switch
        {
            DatumKind.Int => value.IsUnsigned ? (ulong)value.Bits : value.Bits,
            DatumKind.Real => value.Real,
            DatumKind.String => NumberText.ParseReal(context.TextOf(value), acceptsEmpty: true, context),
            DatumKind.Json => JsonToReal(value.Json, context),
            _ => DigitsOf(value, type).ToDouble(),
        };

    public static Datum ToText(Datum value, SqlType type, EvalContext context) =>
        value.Kind switch
        {
            DatumKind.Int when type.Code == ColumnType.Year && value.Bits == 0 => "0000",
            // TiDB and TiKV write the hidden digits of a decimal, too. MySQL doesn't.
            DatumKind.Int or DatumKind.Decimal or DatumKind.Time => value.ToString(),
            DatumKind.Json => JsonText.Format(value.Json, context),
            DatumKind.Real => type.Code == ColumnType.Float
                ? NumberText.FormatPlain((float)value.Real)
                : NumberText.FormatPlain(value.Real),
            DatumKind.Duration => value.Duration.Format(type.Fsp),
            _ => value,
        };

    private static SqlDecimal DigitsOf(Datum value, SqlType type) =>
        value.Kind switch
        {
            DatumKind.Time => value.Time.ToNumber(),
            DatumKind.Duration => value.Duration.ToNumber(type.Fsp),
            _ => value.Decimal,
        };

    private static double JsonToReal(Json json, EvalContext context)
    {
        switch (json.Type)
        {
            case JsonType.Integer or JsonType.Unsigned or JsonType.Double:
                return json.Real;
            case JsonType.String:
                return NumberText.ParseReal(context.TextOf(json.Bytes), acceptsEmpty: false, context);
            case JsonType.Literal when json.Boolean is { } truth:
                return truth ? 1 : 0;
            default:
                context.ReportTruncation("FLOAT", context.Quote(json));
                return 0;
        }
    }

    private Datum AsInteger(Datum value) =>
        value.Kind switch
        {
            DatumKind.Int => ClampsNegative ? Math.Max(0, value.Bits) : value.Bits,
            DatumKind.Real => ClampsNegative && value.Real < 0 ? 0 : RealAsInteger(value),
            // As unsigned, a negative decimal is 0 in TiDB and TiKV. In MySQL it wraps around.
            DatumKind.Decimal => ClampsNegative && value.Decimal.Sign < 0
                ? 0
                : Clamp(Int128.CreateSaturating(value.Decimal.Round(0).IntegerPart), _to.IsUnsigned, "DECIMAL", value),
            DatumKind.Json => JsonAsInteger(value.Json),
            _ => TextAsInteger(_context.TextOf(value).Trim()),
        };

    private long JsonAsInteger(Json json)
    {
        switch (json.Type)
        {
            case JsonType.Integer when json.Bits < 0 && _to.IsUnsigned && _context.IsInsert:
                return ClampJson(json.Bits, isUnsigned: true, json);
            // TiDB clamps a large unsigned number for a signed target. In MySQL and TiKV it wraps around.
            case JsonType.Integer or JsonType.Unsigned:
                return json.Bits;
            case JsonType.Double:
                return RealAsInteger(json.Real);
            case JsonType.String:
                return JsonStringAsInteger(json);
            case JsonType.Literal when json.Boolean is { } truth:
                return truth ? 1 : 0;
            default:
                _context.ReportTruncation("INTEGER", _context.Quote(json));
                return 0;
        }
    }

    /// <summary>TiDB and TiKV round a fraction here, unlike in other strings. MySQL cuts it off.</summary>
    private long JsonStringAsInteger(Json json)
    {
        var text = _context.TextOf(json.Bytes);
        var prefix = NumberText.PrefixOf(text.Trim());
        if (prefix.Length == 0 || prefix.Length < text.Trim().Length)
            _context.ReportTruncation("DOUBLE", text);
        var number = NumberText.ParseDecimal(prefix, out var problem);
        var rounded = Int128.CreateSaturating(number.Round(0).IntegerPart);
        if (problem is SqlErrorCode.OutOfRange or SqlErrorCode.BadNumber)
            rounded = prefix.StartsWith('-') ? Int128.MinValue : Int128.MaxValue;
        return ClampJson(rounded, isUnsigned: !text.StartsWith('-'), json);
    }

    private long ClampJson(Int128 value, bool isUnsigned, Json original)
    {
        var clamped = Arithmetic.Clamp(value, isUnsigned);
        if (clamped != value)
            _context.ReportTruncation("BIGINT", _context.Quote(original), SqlErrorCode.OutOfRange);
        return (long)clamped;
    }

    private long RealAsInteger(Datum value)
    {
        var rounded = Int128.CreateSaturating(Math.Round(value.Real));
        var clamped = Arithmetic.Clamp(rounded, _to.IsUnsigned);
        // As a double, the largest signed integer is 2^63.
        if (clamped != rounded && rounded != -(Int128)long.MinValue)
            _context.ReportTruncation(SqlErrorCode.OutOfRange, $"constant {value} overflows bigint");
        return rounded < 0 && !_context.IsInsert ? long.CreateSaturating(rounded) : (long)clamped;
    }

    private long TextAsInteger(string text)
    {
        var isNegative = text is ['-', _, ..];
        if (isNegative && ClampsNegative)
            return 0;
        var value = NumberText.ParseInteger(text, out var isWhole);
        if (Arithmetic.Clamp(value, !isNegative) != value)
            return Clamp(value, !isNegative, "INTEGER", text);
        if (!isWhole)
            _context.ReportTruncation("INTEGER", text);
        if (isNegative && _to.IsUnsigned)
            _context.Warn(
                SqlErrorCode.CastNegativeAsUnsigned,
                "Cast to unsigned converted negative integer to it's positive complement"
            );
        if (value > long.MaxValue && !_to.IsUnsigned)
            _context.Warn(
                SqlErrorCode.CastAsSignedOverflow,
                "Cast to signed converted positive out-of-range integer to its negative complement"
            );
        return (long)value;
    }

    private long Clamp(Int128 value, bool isUnsigned, string type, Datum original)
    {
        var clamped = Arithmetic.Clamp(value, isUnsigned);
        if (clamped != value)
            _context.ReportOverflow(type, _context.Quote(original), target: "BIGINT");
        return (long)clamped;
    }

    /// <summary>Reinterprets an integer as unsigned if the target is unsigned.</summary>
    private Datum WithTargetSign(Datum value) =>
        ClampsNegative && value.Integer < 0 ? 0 : value.WithSign(value.IsUnsigned || _to.IsUnsigned);

    private Datum AsReal(Datum value)
    {
        var real = ToReal(value.Kind == DatumKind.Int ? WithTargetSign(value) : value, _from, _context);
        if (ClampsNegative && real < 0 && value.Kind is not (DatumKind.Duration or DatumKind.Json))
            return 0.0;
        // TiDB and TiKV fit only a parsed number to the type. MySQL fits all.
        if (value.Kind != DatumKind.String)
            return real;
        var limit = _to.Code == ColumnType.Float ? float.MaxValue : double.MaxValue;
        if (_to is { Length: >= 0, Scale: >= 0 })
        {
            var unit = PowerOfTen(_to.Scale);
            real = double.IsFinite(real * unit) ? Math.Round(real * unit) / unit : real;
            limit = Math.Min(limit, PowerOfTen(_to.Length - _to.Scale) - 1 / unit);
        }

        return Math.Abs(real) > limit || (_to.IsUnsigned && real < 0)
            ? throw SqlException.OutOfRange("DOUBLE", $"{(Datum)real}")
            : real;

        static double PowerOfTen(int exponent) =>
            double.Parse(FormattableString.Invariant($"1e{exponent}"), CultureInfo.InvariantCulture);
    }

    private Datum AsDecimal(Datum value)
    {
        var number = value.Kind switch
        {
            DatumKind.Int => SqlDecimal.Of(WithTargetSign(value).Integer),
            DatumKind.Real when _isInUnion && value.Real < 0 => SqlDecimal.Zero,
            DatumKind.Real or DatumKind.String => ParseDecimal(value),
            DatumKind.Json => JsonAsDecimal(value.Json),
            _ => DigitsOf(value, _from),
        };
        if (_to is { Length: >= 0, Scale: >= 0 })
            number = Fit(ClampsNegative && number.Sign < 0 ? SqlDecimal.Zero : number);
        return _to.IsUnsigned && number.Sign < 0 ? SqlDecimal.Zero with { DisplayScale = number.DisplayScale } : number;
    }

    private SqlDecimal JsonAsDecimal(Json json)
    {
        var text = json.Type switch
        {
            JsonType.String => Utf8Text.TrimAscii(_context.TextOf(json.Bytes)),
            JsonType.Double => ((Datum)json.Real).ToString(),
            JsonType.Literal when json.Boolean is { } truth => truth ? "1" : "0",
            // Only the text of an integer is a number.
            _ => _context.Quote(json),
        };
        var number = NumberText.ParseDecimal(text, out var problem);
        // Unlike for other strings, TiDB has another code if it has found a number.
        if (problem == SqlErrorCode.TruncatedWrongValue && NumberText.PrefixOf(text).Length > 0)
            _context.ReportTruncation(SqlErrorCode.DataTruncated, $"Data truncated in '{EvalContext.Quote(text)}'");
        else if (problem is { } code)
            _context.ReportTruncation("DECIMAL", text, code);
        return number;
    }

    private SqlDecimal ParseDecimal(Datum value)
    {
        var text = Utf8Text.TrimAscii(_context.TextOf(value));
        var number = NumberText.ParseDecimal(text, out var problem);
        if (value.Kind == DatumKind.Real && problem == SqlErrorCode.OutOfRange)
            _context.ReportOverflow("DECIMAL", text, target: "DECIMAL");
        else if (value.Kind == DatumKind.String && problem is { } code)
            _context.ReportTruncation("DECIMAL", text, code);
        return number;
    }

    private SqlDecimal Fit(SqlDecimal number)
    {
        if (_to.Length < _to.Scale)
            throw new SqlException(
                SqlErrorCode.ScaleAbovePrecision,
                "For float(M,D), double(M,D) or decimal(M,D), M must be >= D"
            );
        var rounded = number.Scale == _to.Scale ? number : number.Round(_to.Scale);
        if (rounded.IntegerDigits > _to.Length - _to.Scale)
        {
            _context.ReportTruncation(
                SqlErrorCode.OutOfRange,
                $"DECIMAL value is out of range in '({_to.Length}, {_to.Scale})'"
            );
            return SqlDecimal.Limit(number.Sign, _to.Length - _to.Scale, _to.Scale);
        }

        // MySQL rounds silently. TiKV warns unless the result is zero.
        if (number.Scale > _to.Scale && rounded.Sign != 0 && rounded.CompareTo(number) != 0)
            _context.Warn(SqlErrorCode.TruncatedWrongValue, $"Truncated incorrect DECIMAL value: '{number}'");
        return rounded;
    }

    private Datum AsString(Datum value)
    {
        var text = ToText(value, _from, _context).Memory;
        _context.Spend(text.Length);
        if (_to.Length >= 0 && text.Length > _to.Length)
            return Cut(text);
        // TiDB and TiKV don't pad JSON. MySQL does.
        return
            _to is { Code: ColumnType.Char, IsBinary: true } && text.Length < _to.Length && value.Kind != DatumKind.Json
            ? Resize(text.Span, _to.Length)
            : text;
    }

    private Datum VectorAsString(Datum value)
    {
        Datum text = VectorFunctions.Format(value, _context);
        return _to.Length >= 0 && text.Bytes.Length > _to.Length ? Cut(text.Memory) : text;
    }

    private ReadOnlyMemory<byte> Cut(ReadOnlyMemory<byte> text)
    {
        var countsBytes = _to.IsBinary || _to.Code is >= ColumnType.TinyBlob and <= ColumnType.Blob;
        var end = countsBytes ? _to.Length : Utf8Text.OffsetOf(text.Span, _to.Length);
        while (countsBytes && !_to.IsBinary && end > 0 && text.Span[end] >> 6 == 0b10)
            end--;
        if (end == text.Length)
            return text;
        var sizes = $"field len {_to.Length}, data len {(countsBytes ? text.Length : Utf8Text.Count(text.Span))}";
        if (
            _to.IsBinary
            || _to.Code is not (ColumnType.Char or ColumnType.VarChar)
            || text.Span[end..].ContainsAnyExcept(" \t\n\r"u8)
        )
            _context.ReportTruncation(SqlErrorCode.DataTooLong, $"Data Too Long, {sizes}");
        else if (_to.Code == ColumnType.VarChar)
            _context.Warn(SqlErrorCode.DataTruncated, $"Data truncated, {sizes}");
        return text[..end];
    }

    /// <summary>Truncates a binary string, or pads it with zeros.</summary>
    private byte[] Resize(ReadOnlySpan<byte> bytes, int length)
    {
        _context.Allocate(length);
        var resized = new byte[length];
        bytes[..Math.Min(bytes.Length, length)].CopyTo(resized);
        return resized;
    }

    /// <summary>TiDB can't send a JSON constant, so it sends a cast of another one.</summary>
    private Func<Datum, Datum> JsonConverter()
    {
        var convert = call.Parser(0, AsJson);
        return value => convert(value);
    }

    private Json AsJson(Datum value) =>
        value.Kind switch
        {
            DatumKind.Int when _from.IsBoolean => Json.Of(value.Bits != 0),
            DatumKind.Int => Json.Of(
                _from.IsUnsigned || _from.Code == ColumnType.Year ? JsonType.Unsigned : JsonType.Integer,
                value.Bits
            ),
            DatumKind.Real or DatumKind.Decimal => Json.Of(ToReal(value, _from, _context)),
            DatumKind.String when _from is { IsBinary: true, IsHybrid: false } => Json.OfString(
                _from is { Code: ColumnType.Char, Length: > 0 } ? Resize(value.Bytes, _from.Length) : value.Bytes,
                _context,
                _from.Code
            ),
            DatumKind.String => _to.ParsesJson
                ? JsonText.Parse(value.Memory, _context)
                : Json.OfString(value.Bytes, _context),
            DatumKind.Time => Json.Of(
                value.Time.Type switch
                {
                    ColumnType.Date => JsonType.Date,
                    ColumnType.DateTime => JsonType.DateTime,
                    _ => JsonType.Timestamp,
                },
                (long)value.Time.As(ColumnType.DateTime, fsp: 0).Bits
            ),
            DatumKind.Duration => Json.Of(JsonType.Duration, value.Duration.Nanoseconds),
            _ => value.Json,
        };
}
