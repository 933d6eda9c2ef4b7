using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>
/// Computes <c>DATE_ADD</c> and <c>DATE_SUB</c>. The result is a time for a time, and a string for a string or a
/// number.
/// </summary>
/// <param name="sign">1 to add, -1 to subtract.</param>
internal sealed class DateArithmetic(FunctionCall call, int sign)
{
    private readonly EvalContext _context = call.EvalContext;

    public static void AddTo(FunctionRegistry table)
    {
        DatumKind[] plain = [DatumKind.String, .. FunctionRegistry.Numbers];
        foreach (var (name, sign) in new[] { ("AddDate", 1), ("SubDate", -1) })
        {
            foreach (var interval in plain)
            {
                foreach (var operand in plain)
                    Add($"{name}{operand}{interval}", operand, DatumKind.String);
                Add($"{name}Datetime{interval}", DatumKind.Time, DatumKind.Time);
                Add($"{name}Duration{interval}", DatumKind.Duration, DatumKind.Duration);
                Add($"{name}Duration{interval}Datetime", DatumKind.Duration, DatumKind.Time);

                void Add(string signature, DatumKind operand, DatumKind result) =>
                    table.Add(signature, call => new DateArithmetic(call, sign).Compile(operand, interval, result));
            }
        }
    }

    private Evaluator Compile(DatumKind operandKind, DatumKind intervalKind, DatumKind resultKind)
    {
        var operands = call.Argument(0, operandKind);
        var intervals = call.Argument(1, intervalKind);
        var unit = IntervalUnit.Of(
            call[2].Constant?.ToString()
                ?? throw UnsupportedRequestException.Malformed("the unit of an interval is no constant")
        );
        var parse = call.Parser(1, value => SqlInterval.Parse(value, call[1].Type, unit, _context));
        return row =>
        {
            var operand = operands(row);
            if (resultKind != DatumKind.Duration && !operand.IsNull)
                operand = ToTime(operand);
            if (operand.IsNull || intervals(row) is not { IsNull: false } value)
                return Datum.Null;
            var interval = parse(value);
            if (interval.Malformed is { } text)
                _context.RejectTime(text);
            if (resultKind == DatumKind.Duration)
                return interval.Malformed is null ? Add(operand.Duration, interval, unit) : Datum.Null;
            var sum = Add(operand.Time, interval, unit);
            return resultKind == DatumKind.String && !sum.IsNull ? Format(sum.Time) : sum;
        };
    }

    private static string Format(SqlTime time) =>
        time.As(time.Type, time.Microsecond == 0 ? 0 : SqlTime.MaxFsp).ToString();

    private Datum ToTime(Datum value)
    {
        var time = value.Kind switch
        {
            DatumKind.Time => value.Time,
            DatumKind.Duration => SqlCalendar.Add(_context.Now.Date, value.Duration.TotalMicroseconds),
            DatumKind.Int => TimeParser.Parse(value.Bits, _context),
            DatumKind.Real => FromReal(value.Real),
            DatumKind.Decimal => FromDecimal(value.Decimal),
            _ => FromText(_context.TextOf(value)),
        };
        return time is { } valid ? valid : _context.RejectTime(_context.Quote(value));
    }

    // MySQL and TiKV round to microseconds. TiDB cuts off the rest.
    private SqlTime? FromReal(double number) =>
        FromNumber(long.CreateSaturating(number), (long)Math.Round(number % 1 * 1e6, MidpointRounding.AwayFromZero));

    private SqlTime? FromDecimal(SqlDecimal number)
    {
        var (integer, fraction) = NumberText.SplitAtPoint(number.ToString());
        return FromNumber(long.CreateSaturating(integer), NumberText.MicrosecondsOf(fraction));
    }

    private SqlTime? FromNumber(long integer, long microseconds)
    {
        var time = TimeParser.Parse(integer, _context);
        return time is { Type: ColumnType.DateTime } whole ? SqlCalendar.Add(whole, microseconds) : time;
    }

    // With NO_ZERO_DATE, TiDB rejects a string with the year 0 here. MySQL and TiKV don't.
    private SqlTime? FromText(string text) =>
        TimeParser
            .Parse(text, SqlTime.MaxFsp, _context)
            ?.As(TimeParser.IsDate(text) ? ColumnType.Date : ColumnType.DateTime, SqlTime.MaxFsp);

    private Datum Add(SqlTime time, SqlInterval interval, IntervalUnit unit)
    {
        if (!SqlCalendar.Contains(time))
            return _context.RejectTime(time.ToString());
        var amount = sign * interval.Amount;
        var moved = unit.CountsMonths ? SqlCalendar.AddMonths(time, amount) : SqlCalendar.Add(time, amount);
        if (moved is not { Year: <= SqlCalendar.MaxYear } sum)
            return Overflow("datetime");
        // TiDB and TiKV drop the month and the day in the year 0. MySQL does that only for some units.
        if (sum.Year == 0)
            sum = SqlTime.Of(0, 0, 0, sum.TimeOfDay.TotalMicroseconds);
        var isDate = time.Type == ColumnType.Date && !unit.HasClock;
        return sum.As(isDate ? ColumnType.Date : ColumnType.DateTime, call.Type.Fsp);
    }

    private Datum Add(SqlDuration duration, SqlInterval interval, IntervalUnit unit)
    {
        // TiDB and TiKV limit the interval itself, and one of microseconds to a thousandth of the range. MySQL doesn't.
        var limit = unit switch
        {
            { IsSecond: true } => SqlDuration.MaxMicroseconds + TimeSpan.MicrosecondsPerSecond - 1,
            { IsCompound: false, EndsWithMicroseconds: true } => SqlDuration.MaxMicroseconds / 1000,
            _ => SqlDuration.MaxMicroseconds,
        };
        // TiDB returns a sum beyond the range of TIME. MySQL and TiKV don't.
        var sum = duration.TotalMicroseconds + sign * interval.Amount;
        if (Int128.Abs(interval.Amount) > limit || Int128.Abs(sum) > SqlDuration.MaxMicroseconds)
            return Overflow("time");
        return SqlDuration.OfMicroseconds((long)sum);
    }

    private Datum Overflow(string type)
    {
        _context.ReportTruncation(SqlErrorCode.DatetimeOverflow, $"Datetime function: {type} field overflow");
        return Datum.Null;
    }
}
