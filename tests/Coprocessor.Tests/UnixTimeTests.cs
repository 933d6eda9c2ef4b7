using TiKvActors.Coprocessor.Tipb;
using static TiKvActors.Coprocessor.Tipb.ScalarFuncSig;

namespace TiKvActors.Coprocessor.Tests;

/// <summary>Tests FROM_UNIXTIME, UNIX_TIMESTAMP and TIMESTAMPDIFF, in Berlin.</summary>
public sealed class UnixTimeTests
{
    [Theory]
    [InlineData(FromUnixTime1Arg, "datetime", "1970-01-01 01:00:00", "decimal:0")]
    [InlineData(FromUnixTime1Arg, "datetime", "2025-07-01 02:00:00", "decimal:1751328000")]
    [InlineData(FromUnixTime1Arg, "datetime(2)", "2025-07-01 02:00:00.25", "decimal:1751328000.25")]
    [InlineData(FromUnixTime1Arg, "datetime(6)", "2025-03-30 03:00:00.000000", "decimal:1743296399.9999995")]
    [InlineData(FromUnixTime1Arg, "datetime", "3001-01-19 00:59:59", "decimal:32536771199")]
    [InlineData(FromUnixTime1Arg, "datetime", "NULL", "decimal:32536771200")]
    [InlineData(FromUnixTime1Arg, "datetime", "NULL", "decimal:99999999999999999999999")]
    [InlineData(FromUnixTime1Arg, "datetime(1)", "NULL", "decimal:-0.5")]
    [InlineData(FromUnixTime1Arg, "datetime", "NULL", "decimal")]
    [InlineData(FromUnixTime2Arg, "varchar", "2025 02:00 750000", "decimal:1751328000.75", "varchar:%Y %H:%i %f")]
    [InlineData(FromUnixTime2Arg, "varchar", "NULL", "decimal:-1", "varchar:%Y")]
    [InlineData(UnixTimestampInt, "bigint", "1751328000", "datetime:2025-07-01 02:00:00")]
    [InlineData(UnixTimestampInt, "bigint", "1735686000", "date:2025-01-01")]
    [InlineData(UnixTimestampInt, "bigint", "1743296400", "datetime:2025-03-30 02:30:00")]
    [InlineData(UnixTimestampInt, "bigint", "1761442200", "datetime:2025-10-26 02:30:00")]
    [InlineData(UnixTimestampInt, "bigint", "1", "datetime:1970-01-01 01:00:01")]
    [InlineData(UnixTimestampInt, "bigint", "0", "datetime:1970-01-01 00:59:59")]
    [InlineData(UnixTimestampInt, "bigint", "32536771199", "datetime:3001-01-19 00:59:59")]
    [InlineData(UnixTimestampInt, "bigint", "0", "datetime:3001-01-19 01:00:00")]
    [InlineData(UnixTimestampInt, "bigint", "0", "datetime:9999-12-31 23:59:59")]
    [InlineData(UnixTimestampInt, "bigint", "0", "datetime:0000-00-00")]
    [InlineData(UnixTimestampInt, "bigint", "0", "date:2025-02-31")]
    [InlineData(UnixTimestampInt, "bigint", "NULL", "datetime")]
    [InlineData(UnixTimestampDec, "decimal(14,3)", "1751328000.120", "datetime(3):2025-07-01 02:00:00.12")]
    [InlineData(UnixTimestampDec, "decimal(12,1)", "0", "datetime(1):1970-01-01 01:00:00.5")]
    internal void Function_has_its_result(ScalarFuncSig function, string type, string expected, params string[] args) =>
        Assert.Equal(expected, new SqlCall(function, type, args) { EvalContext = TimeCastTests.InBerlin() }.Outcome());

    [Theory]
    [InlineData(TimestampDiff, "MONTH", "2025-01-31", "2025-02-28", "0")]
    [InlineData(TimestampDiff, "MONTH", "2024-11-15 12:00:00", "2025-02-15 12:00:00", "3")]
    [InlineData(TimestampDiff, "MONTH", "2025-02-15 12:00:00", "2024-11-15 12:00:00.000001", "-2")]
    [InlineData(TimestampDiff, "QUARTER", "2024-01-01", "2024-12-31", "3")]
    [InlineData(TimestampDiff, "YEAR", "2024-02-29", "2025-02-28", "0")]
    [InlineData(TimestampDiff, "WEEK", "2025-01-14", "2025-01-01", "-1")]
    [InlineData(TimestampDiff, "DAY", "2025-01-01 12:00:00", "2025-01-02 11:59:59", "0")]
    [InlineData(TimestampDiff, "HOUR", "2025-03-30", "2025-03-31", "24")]
    [InlineData(TimestampDiff, "MINUTE", "2025-01-01 00:01:59", "2025-01-01", "-1")]
    [InlineData(TimestampDiff, "SECOND", "2025-01-01 00:00:00.5", "2025-01-01 00:00:02", "1")]
    [InlineData(TimestampDiff, "MICROSECOND", "0001-01-01", "9999-12-31", "315537811200000000")]
    [InlineData(TimestampDiff, "DAY", "2025-00-01", "2025-01-01", "NULL, warning 1292")]
    [InlineData(TimestampDiff, "DAY", "0000-00-00", "2025-01-00", "NULL, warning 1292, warning 1292")]
    internal void Difference_counts_whole_units(
        ScalarFuncSig function,
        string unit,
        string from,
        string to,
        string expected
    ) =>
        Assert.Equal(
            expected,
            new SqlCall(function, "bigint", $"varchar:{unit}", $"datetime(6):{from}", $"datetime(6):{to}")
            {
                HasConstants = true,
            }.Outcome()
        );
}
