using TiKvActors.Coprocessor.Tipb;

namespace TiKvActors.Coprocessor.Tests;

/// <summary>Tests <c>DATE_ADD</c> and <c>DATE_SUB</c>. The current date is 2026-01-01.</summary>
public sealed class DateArithmeticTests
{
    private const string Invalid = "NULL, warning 1292";
    private const string Overflow = "NULL, warning 1441";

    /// <summary>Returns each signature with arguments that move 07:05:01 by 26 hours.</summary>
    public static IEnumerable<object[]> Signatures()
    {
        (string Name, string Value)[] intervals =
        [
            ("String", "varchar:26"),
            ("Int", "bigint:26"),
            ("Real", "double:26"),
            ("Decimal", "decimal:26"),
        ];
        (string Name, string Value, string Type, string Sum, string Difference)[] operands =
        [
            ("String*", "varchar:2025-03-01 07:05:01", "varchar", "2025-03-02 09:05:01", "2025-02-28 05:05:01"),
            ("Int*", "bigint:20250301070501", "varchar", "2025-03-02 09:05:01", "2025-02-28 05:05:01"),
            ("Real*", "double:20250301070501", "varchar", "2025-03-02 09:05:01", "2025-02-28 05:05:01"),
            ("Decimal*", "decimal:20250301070501", "varchar", "2025-03-02 09:05:01", "2025-02-28 05:05:01"),
            ("Datetime*", "timestamp:2025-03-01 07:05:01", "datetime", "2025-03-02 09:05:01", "2025-02-28 05:05:01"),
            ("Duration*", "time:07:05:01", "time", "33:05:01", "-18:54:59"),
            ("Duration*Datetime", "time:07:05:01", "datetime", "2026-01-02 09:05:01", "2025-12-31 05:05:01"),
        ];
        foreach (var interval in intervals)
        {
            foreach (var operand in operands)
            {
                var name = operand.Name.Replace("*", interval.Name);
                var add = Enum.Parse<ScalarFuncSig>($"AddDate{name}");
                var subtract = Enum.Parse<ScalarFuncSig>($"SubDate{name}");
                yield return [add, operand.Value, interval.Value, operand.Type, operand.Sum];
                yield return [subtract, operand.Value, interval.Value, operand.Type, operand.Difference];
            }
        }
    }

    [Theory]
    [MemberData(nameof(Signatures))]
    internal void Signature_moves_its_operand(
        ScalarFuncSig signature,
        string operand,
        string interval,
        string type,
        string expected
    )
    {
        var unit = signature.ToString().EndsWith("Datetime") ? "DAY_HOUR" : "HOUR";
        Assert.Equal(expected, Outcome(signature, type, operand, interval, unit));
        Assert.Equal("NULL", Outcome(signature, type, operand.Split(':')[0], interval, unit));
        Assert.Equal("NULL", Outcome(signature, type, operand, interval.Split(':')[0], unit));
    }

    [Theory]
    [InlineData("1", "YEAR", "2025-01-31")]
    [InlineData("1", "QUARTER", "2024-04-30")]
    [InlineData("1", "MONTH", "2024-02-29")]
    [InlineData("-1-2", "YEAR_MONTH", "2022-11-30")]
    [InlineData(" +2 ", "WEEK", "2024-02-14")]
    [InlineData("-31", "DAY", "2023-12-31")]
    [InlineData("1 2", "DAY_HOUR", "2024-02-01 02:00:00")]
    [InlineData("1 2:3", "DAY_MINUTE", "2024-02-01 02:03:00")]
    [InlineData("1 2:3:4", "DAY_SECOND", "2024-02-01 02:03:04")]
    [InlineData("3 min 4 s", "DAY_SECOND", "2024-01-31 00:03:04")]
    [InlineData("1 2:3:4.5", "DAY_MICROSECOND", "2024-02-01 02:03:04.500000")]
    [InlineData("2:90", "HOUR_MINUTE", "2024-01-31 03:30:00")]
    [InlineData("2:3:4", "HOUR_SECOND", "2024-01-31 02:03:04")]
    [InlineData("2:3:4.000005", "HOUR_MICROSECOND", "2024-01-31 02:03:04.000005")]
    [InlineData("3", "MINUTE", "2024-01-31 00:03:00")]
    [InlineData("-3:4", "MINUTE_SECOND", "2024-01-30 23:56:56")]
    [InlineData("3:4.05", "MINUTE_MICROSECOND", "2024-01-31 00:03:04.050000")]
    [InlineData("-0.15e1", "SECOND", "2024-01-30 23:59:58.500000")]
    [InlineData("4.1234567", "SECOND_MICROSECOND", "2024-01-31 00:00:05.234567")]
    [InlineData("5", "MICROSECOND", "2024-01-31 00:00:00.000005")]
    [InlineData("1.9", "DAY", "2024-02-01, warning 1292")]
    [InlineData("", "SECOND", "2024-01-31 00:00:00, warning 1292")]
    [InlineData("1:2:3", "HOUR_MINUTE", "2024-01-31 00:00:00, warning 1292")]
    [InlineData("7975", "YEAR", "9999-01-31")]
    [InlineData("7976", "YEAR", Overflow)]
    [InlineData("-2024", "YEAR", "0000-00-00")]
    [InlineData("-2025", "YEAR", Overflow)]
    [InlineData("2635249153387078803", "WEEK", Overflow)]
    [InlineData("99999999999999999999", "DAY", "NULL, warning 1292, warning 1441")]
    public void Text_is_read_as_an_interval(string interval, string unit, string expected) =>
        Assert.Equal(
            expected,
            Outcome(ScalarFuncSig.AddDateStringString, "varchar", "varchar:2024-01-31", $"varchar:{interval}", unit)
        );

    [Theory]
    [InlineData(ScalarFuncSig.AddDateDatetimeInt, "bigint:5", "SECOND_MICROSECOND", "2024-01-31 00:00:00.5")]
    [InlineData(ScalarFuncSig.AddDateDatetimeDecimal, "decimal:2.5", "HOUR", "2024-01-31 03:00:00.0")]
    [InlineData(ScalarFuncSig.AddDateDatetimeDecimal, "decimal:2.5", "SECOND", "2024-01-31 00:00:02.5")]
    [InlineData(ScalarFuncSig.AddDateDatetimeDecimal, "decimal:2.50", "HOUR_MINUTE", "2024-01-31 02:50:00.0")]
    [InlineData(ScalarFuncSig.AddDateDatetimeReal, "double:2.5", "HOUR_MINUTE", "2024-01-31 02:05:00.0")]
    [InlineData(ScalarFuncSig.AddDateDatetimeReal, "double(5,2):2.5", "HOUR_MINUTE", "2024-01-31 02:50:00.0")]
    [InlineData(ScalarFuncSig.AddDateDatetimeReal, "double:-0.6", "HOUR", "2024-01-30 23:00:00.0, warning 1292")]
    internal void Number_is_read_as_an_interval(ScalarFuncSig add, string interval, string unit, string expected) =>
        Assert.Equal(expected, Outcome(add, "datetime(1)", "date:2024-01-31", interval, unit));

    [Theory]
    [InlineData(ScalarFuncSig.AddDateDatetimeInt, "date:1900-02-28", "date", "1900-03-01")]
    [InlineData(ScalarFuncSig.AddDateDatetimeInt, "date:0000-12-31", "date", "0001-01-01")]
    [InlineData(ScalarFuncSig.AddDateDatetimeInt, "date:9999-12-31", "date", Overflow)]
    [InlineData(ScalarFuncSig.AddDateDatetimeInt, "date:2025-03-00", "date", Invalid)]
    [InlineData(ScalarFuncSig.AddDateDatetimeInt, "date:2025-02-31", "date", Invalid)]
    [InlineData(ScalarFuncSig.AddDateDatetimeInt, "timestamp:2025-03-29 02:30:00", "datetime", "2025-03-30 02:30:00")]
    [InlineData(ScalarFuncSig.AddDateStringInt, "varchar:250309", "varchar", "2025-03-10")]
    [InlineData(ScalarFuncSig.AddDateStringInt, "varchar:2025-03-09 0", "varchar", "2025-03-10 00:00:00")]
    [InlineData(ScalarFuncSig.AddDateStringInt, "varchar:0000-12-31", "varchar", "0001-01-01")]
    [InlineData(ScalarFuncSig.AddDateStringInt, "varchar:soon", "varchar", Invalid)]
    [InlineData(ScalarFuncSig.AddDateIntInt, "bigint:0", "varchar", Invalid)]
    [InlineData(ScalarFuncSig.AddDateRealInt, "double:250309.5", "varchar", "2025-03-10")]
    [InlineData(ScalarFuncSig.AddDateRealInt, "double:250309070501.75", "varchar", "2025-03-10 07:05:01.750000")]
    [InlineData(ScalarFuncSig.AddDateRealInt, "double:309070501.0000009", "varchar", "2000-03-10 07:05:01.000001")]
    [InlineData(ScalarFuncSig.AddDateDecimalInt, "decimal:309070501.1234567", "varchar", "2000-03-10 07:05:01.123456")]
    internal void Day_is_added_to_a_valid_date(ScalarFuncSig add, string operand, string type, string expected) =>
        Assert.Equal(expected, Outcome(add, type, operand, "bigint:1", "DAY"));

    [Theory]
    [InlineData("838:59:58", "1", "SECOND", "838:59:59")]
    [InlineData("838:59:59", "1", "SECOND", Overflow)]
    [InlineData("-800:00:00", "839", "HOUR", Overflow)]
    [InlineData("00:00:00", "3020000000", "MICROSECOND", "00:50:20")]
    [InlineData("00:00:00", "3021000000", "MICROSECOND", Overflow)]
    [InlineData("00:00:00", "1:2:3", "HOUR_MINUTE", Invalid)]
    public void Duration_stays_in_its_range(string time, string interval, string unit, string expected) =>
        Assert.Equal(
            expected,
            Outcome(ScalarFuncSig.AddDateDurationString, "time", $"time:{time}", $"varchar:{interval}", unit)
        );

    private static string Outcome(ScalarFuncSig signature, string type, string operand, string interval, string unit) =>
        new SqlCall(signature, type, operand, interval, $"varchar:{unit}")
        {
            EvalContext = TimeCastTests.InBerlin(),
            HasConstants = true,
        }.Outcome();
}
