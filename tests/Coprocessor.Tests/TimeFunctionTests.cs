using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using static TiKvActors.Coprocessor.Tipb.ScalarFuncSig;

namespace TiKvActors.Coprocessor.Tests;

/// <summary>Tests the functions that make times or take them apart. It is 2026-01-01 00:30:15.987.</summary>
public sealed class TimeFunctionTests
{
    private const string Invalid = "NULL, warning 1292";

    [Theory]
    [InlineData(Date, "date", "2025-03-09", "datetime(1):2025-03-09 23:59:59.9")]
    [InlineData(Date, "date", "2025-00-00", "datetime:2025-00-00 07:05:01")]
    [InlineData(MonthName, "varchar", "March", "date:2025-03-00")]
    [InlineData(MonthName, "varchar", "NULL", "date:2025-00-09")]
    [InlineData(WeekWithoutMode, "bigint", "0", "date:2025-01-04")]
    [InlineData(WeekWithoutMode, "bigint", "1", "date:2025-01-05")]
    [InlineData(WeekWithMode, "bigint", Invalid, "date:2025-01-00", "bigint:0")]
    [InlineData(WeekWithMode, "bigint", "NULL", "date:2025-01-04", "bigint")]
    [InlineData(FromDays, "date", "0000-00-00", "bigint:365")]
    [InlineData(FromDays, "date", "0001-01-01", "bigint:366")]
    [InlineData(FromDays, "date", "2025-03-09", "bigint:739684")]
    [InlineData(FromDays, "date", "9999-12-31", "bigint:3652424")]
    [InlineData(FromDays, "date", "NULL", "bigint:3652425")]
    [InlineData(FromDays, "date", "0000-00-00", "bigint:3652500")]
    [InlineData(MakeDate, "date", "2024-12-31", "bigint:24", "bigint:366")]
    [InlineData(MakeDate, "date", "0101-01-01", "bigint:100", "bigint:366")]
    [InlineData(MakeDate, "date", "NULL", "bigint:2025", "bigint:0")]
    [InlineData(MakeDate, "date", "NULL", "bigint:-1", "bigint:1")]
    [InlineData(MakeDate, "date", "NULL", "bigint:9999", "bigint:366")]
    [InlineData(MakeDate, "date", "NULL", "bigint:2025", "bigint:9223372036854775807")]
    [InlineData(MakeTime, "time(1)", "-07:05:01.3", "bigint:-7", "bigint:5", "double:1.25")]
    [InlineData(MakeTime, "time(1)", "08:00:00.0", "bigint:7", "bigint:59", "double:59.96")]
    [InlineData(MakeTime, "time(6)", "07:05:00.000010", "bigint:7", "bigint:5", "double:1e-5")]
    [InlineData(MakeTime, "time", "-838:59:59", "bigint:-839", "bigint:0", "double:0")]
    [InlineData(MakeTime, "time", "838:59:59", "bigint unsigned:18446744073709551615", "bigint:0", "double:0")]
    [InlineData(MakeTime, "time", "NULL", "bigint:7", "bigint:60", "double:0")]
    [InlineData(MakeTime, "time", "NULL", "bigint:7", "bigint:0", "double:60")]
    [InlineData(SysDateWithoutFsp, "datetime", "2026-01-01 00:30:15")]
    [InlineData(SysDateWithFsp, "datetime(2)", "2026-01-01 00:30:15.98", "bigint:2")]
    internal void Function_has_its_result(ScalarFuncSig function, string type, string expected, params string[] args) =>
        Assert.Equal(expected, new SqlCall(function, type, args) { EvalContext = TimeCastTests.InBerlin() }.Outcome());

    [Theory]
    [InlineData(Date, "date", "0000-00-00")]
    [InlineData(MonthName, "varchar", "NULL")]
    internal void Zero_date_is_valid_only_in_a_column_and_unless_the_statement_is_strict(
        ScalarFuncSig function,
        string type,
        string expected
    )
    {
        const string Zero = "datetime:0000-00-00";
        var strict = new EvalContext(new DAGRequest());

        Assert.Equal(expected, new SqlCall(function, type, Zero).Outcome());
        Assert.Equal(Invalid, new SqlCall(function, type, Zero) { HasConstants = true }.Outcome());
        Assert.Equal("error 1292", new SqlCall(function, type, Zero) { EvalContext = strict }.Outcome());
    }

    [Theory]
    [InlineData("2025-01-01", "0 1 52 1 1 0 1 53")]
    [InlineData("2021-01-03", "1 0 1 53 1 0 1 52")]
    [InlineData("2024-12-31", "52 53 52 1 53 53 1 53")]
    public void Week_depends_on_the_mode(string date, string expected)
    {
        var calls = Enumerable.Range(0, 8).Select(m => new SqlCall(WeekWithMode, "int", $"date:{date}", $"int:{m}"));
        Assert.Equal(expected, string.Join(' ', calls.Select(call => call.Outcome())));
    }
}
