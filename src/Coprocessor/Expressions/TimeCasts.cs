using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>
/// Converts values to dates, date-times and durations, and those to integers. TiDB doesn't send the SQL mode, so these
/// casts assume its default: NO_ZERO_DATE, and not ALLOW_INVALID_DATES.
/// </summary>
internal sealed class TimeCasts(FunctionCall call)
{
    /// <summary>838:59:59 as a number.</summary>
    private const long MaxDurationNumber = 838_59_59;

    /// <summary>From this number on, one that is cast to TIME is read as a date-time.</summary>
    private const long FirstDateTimeNumber = 10_000_000_000;

    private readonly SqlType _from = call[0].Type;
    private readonly SqlType _to = call.Type;
    private readonly EvalContext _context = call.EvalContext;

    public static void AddTo(FunctionRegistry table)
    {
        foreach (var source in FunctionRegistry.Kinds)
        {
            table.Add($"Cast{source}AsTime", call => call.Map(source, new TimeCasts(call).AsTime));
            table.Add($"Cast{source}AsDuration", call => call.Map(source, new TimeCasts(call).AsDuration));
        }

        table.Add("CastTimeAsInt", call => call.Map(DatumKind.Time, new TimeCasts(call).TimeAsInteger));
        table.Add("CastDurationAsInt", call => call.Map(DatumKind.Duration, new TimeCasts(call).DurationAsInteger));
    }

    private string TextOf(Datum value) =>
        value.Kind switch
        {
            DatumKind.Real => NumberText.FormatPlain(value.Real),
            DatumKind.Json => _context.TextOf(JsonText.Unquote(value.Json.Bytes, _context)),
            _ => _context.TextOf(value),
        };

    private static SqlTime TimeIn(Json json) =>
        new SqlTime((ulong)json.Bits) is { Year: <= SqlCalendar.MaxYear, Month: <= 12 } time
            ? time
            : throw UnsupportedRequestException.Malformed("a JSON value has an impossible date");

    private static SqlException CannotRound(SqlTime time) =>
        new(SqlErrorCode.TruncatedWrongValue, $"Incorrect time value: '{time}'");

    private Datum AsTime(Datum value) =>
        value.Kind switch
        {
            DatumKind.Int when _from.Code == ColumnType.Year => FromYear(value.Bits),
            DatumKind.Int => Fit(TimeParser.Parse(value.Bits, _context), value.Bits == 0 ? 0 : _to.Fsp, value),
            DatumKind.Real or DatumKind.Decimal => FromNumber(value),
            DatumKind.Time => FromTime(value.Time),
            DatumKind.Duration => FromDuration(value.Duration),
            DatumKind.Json => FromJson(value.Json),
            _ => FromText(value),
        };

    /// <summary>Gives a time the target's type.</summary>
    /// <param name="time">Null if the original is invalid.</param>
    private Datum Fit(SqlTime? time, int fsp, Datum original)
    {
        if (time is not { Year: <= SqlCalendar.MaxYear } valid)
            return _context.RejectTime(_context.Quote(original));
        if (_to.Code == ColumnType.Timestamp && !SqlCalendar.IsTimestamp(valid, _context.Zone))
            return _context.RejectTime(_context.Quote(original));
        return _to.Code == ColumnType.Date ? valid.Date : valid.As(_to.Code, fsp);
    }

    // TiDB ignores the target's type. For TiKV it counts, and MySQL finds no date.
    private Datum FromYear(long year) =>
        year switch
        {
            0 => new SqlTime(0).Date,
            > 0 and <= SqlCalendar.MaxYear => SqlTime.Of((int)year, 0, 0),
            _ => _context.RejectTime($"{year}"),
        };

    private Datum FromNumber(Datum number)
    {
        // TiDB's zero has no fractional digits, and for a double it is never a plain date.
        var text = TextOf(number);
        if (number.Kind == DatumKind.Real && text == "0")
            return new SqlTime(0);
        if (text.StartsWith("0.0", StringComparison.Ordinal))
            return Fit(new SqlTime(0), fsp: 0, number);
        return Fit(TimeParser.ParseNumber(text, _to.Fsp, _context), _to.Fsp, number);
    }

    private Datum FromText(Datum text)
    {
        var time = TimeParser.Parse(TextOf(text), _to.Fsp, _context);
        return Fit(time is { IsZero: true } ? null : time, _to.Fsp, text);
    }

    private Datum FromTime(SqlTime time)
    {
        // When the type changes, TiDB rejects a stored date such as 2025-02-31. MySQL and TiKV don't.
        if (time.Type != _to.Code && TimeParser.Accept(time, _context) is null)
            return _context.RejectTime(time.ToString());
        var rounded = SqlCalendar.Round(time.As(_to.Code, time.Fsp), _to.Fsp) ?? throw CannotRound(time);
        return Fit(rounded, rounded.Fsp, time);
    }

    private Datum FromDuration(SqlDuration duration)
    {
        var time = SqlCalendar.Add(_context.Now.Date, duration.TotalMicroseconds);
        if (time is { } exact && _to.Code != ColumnType.Date)
            time = SqlCalendar.Round(exact, _to.Fsp);
        return Fit(time, _to.Fsp, duration.Format(SqlTime.MaxFsp));
    }

    private Datum FromJson(Json json) =>
        json.Type switch
        {
            JsonType.Date => Fit(TimeIn(json), fsp: 0, json),
            // TiDB and TiKV hide the further digits. MySQL rounds.
            JsonType.DateTime or JsonType.Timestamp => Fit(TimeIn(json), _to.Fsp, json),
            JsonType.Duration => FromDuration(new SqlDuration(json.Bits)),
            JsonType.String => Fit(TimeParser.Parse(TextOf(json), _to.Fsp, _context), _to.Fsp, json),
            _ => _context.RejectTime(_context.Quote(json)),
        };

    private Datum AsDuration(Datum value) =>
        value.Kind switch
        {
            DatumKind.Int => IntegerAsDuration(value.Bits),
            DatumKind.Time => value.Time.TimeOfDay.Round(_to.Fsp),
            DatumKind.Duration => value.Duration.Round(_to.Fsp),
            DatumKind.Json => JsonAsDuration(value.Json),
            _ => ParseDuration(TextOf(value), acceptsInexact: value.Kind == DatumKind.String),
        };

    private Datum IntegerAsDuration(long number)
    {
        if (number is >= -MaxDurationNumber and <= MaxDurationNumber)
            return ParseDuration(((Datum)number).ToString(), acceptsInexact: false);
        var time = number >= FirstDateTimeNumber ? TimeParser.Parse(number, _context) : null;
        if (time is { LacksMonthOrDay: false } valid)
            return valid.TimeOfDay;
        _context.ReportTruncation(SqlErrorCode.OutOfRange, $"Duration value is out of range in '{number}'");
        return Datum.Null;
    }

    private Datum JsonAsDuration(Json json) =>
        json.Type switch
        {
            JsonType.Date or JsonType.DateTime or JsonType.Timestamp => TimeIn(json).TimeOfDay.Round(_to.Fsp),
            JsonType.Duration => new SqlDuration(json.Bits),
            // For an invalid text TiDB returns 00:00:00. MySQL and TiKV return NULL.
            JsonType.String => ParseDuration(TextOf(json), acceptsInexact: true),
            _ => RejectDuration(_context.Quote(json)),
        };

    private Datum ParseDuration(string text, bool acceptsInexact)
    {
        var duration = DurationParser.Parse(text, _to.Fsp, _context, out var isExact);
        if (duration is null || !(isExact || acceptsInexact))
            return RejectDuration(text);
        if (!isExact)
            _context.ReportTruncation("time", text);
        return duration.Value;
    }

    private Datum RejectDuration(string text)
    {
        _context.ReportTruncation("time", text);
        return Datum.Null;
    }

    private Datum TimeAsInteger(Datum value)
    {
        var rounded = SqlCalendar.Round(value.Time, fsp: 0) ?? throw CannotRound(value.Time);
        return (long)rounded.ToNumber().IntegerPart;
    }

    private Datum DurationAsInteger(Datum value) =>
        _to.Code == ColumnType.Year
            ? SqlCalendar.Add(_context.Now.Date, value.Duration.TotalMicroseconds)?.Year ?? Datum.Null
            : (long)value.Duration.Round(fsp: 0).ToNumber(fsp: 0).IntegerPart;
}
