using Google.Protobuf;
using TiKvActors.Coprocessor.Expressions;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using static TiKvActors.Coprocessor.Tipb.ScalarFuncSig;

namespace TiKvActors.Coprocessor.Tests;

/// <summary>Tests the casts to and from times. The session is in Berlin, where it is already 2026-01-01.</summary>
public sealed class TimeCastTests
{
    private const string Invalid = "NULL, warning 1292";

    [Theory]
    [InlineData("2025-03-09", "2025-03-09 00:00:00.00")]
    [InlineData(" 2025/3/9  7:5 ", "2025-03-09 07:05:00.00")]
    [InlineData("2025.03.09", "2025-03-09 00:00:00.00")]
    [InlineData("2025-03-09T07.05.01", "2025-03-09 07:05:01.00")]
    [InlineData("2025-03-09-07:05", "2025-03-09 07:05:00.00")]
    [InlineData("69-03-09", "2069-03-09 00:00:00.00")]
    [InlineData("70-03-09", "1970-03-09 00:00:00.00")]
    [InlineData("0070-03-09", "0070-03-09 00:00:00.00")]
    [InlineData("25039", "2025-03-09 00:00:00.00")]
    [InlineData("2503097", "2025-03-09 07:00:00.00")]
    [InlineData("20250309.0705", "2025-03-09 07:05:00.00")]
    [InlineData("2503090705.3", "2025-03-09 07:05:03.00")]
    [InlineData("20250309070501.126", "2025-03-09 07:05:01.13")]
    [InlineData("2024-02-28 23:59:59.995", "2024-02-29 00:00:00.00")]
    [InlineData("2025-03-00 01:02:03.4", "2025-03-00 01:02:03.40")]
    [InlineData("2025-03-09T07:05:01Z", "2025-03-09 08:05:01.00")]
    [InlineData("2025-07-31 22:05:01.5-0330", "2025-08-01 03:35:01.50")]
    [InlineData("2025-03-09 07:05:01+14:00", "2025-03-08 18:05:01.00")]
    [InlineData("2025-03-09 07:05:01 PM", "2025-03-09 07:05:01.00, warning 1292")]
    [InlineData("2025-03-09 07:05:01.5s", "2025-03-09 07:05:01.50, warning 1292")]
    [InlineData("20250309.07050199", "2025-03-09 07:05:01.00, warning 1292")]
    public void Text_is_read_as_a_date_time(string text, string expected) =>
        Assert.Equal(expected, Cast(CastStringAsTime, $"varchar:{text}", "datetime(2)"));

    [Theory]
    [InlineData("")]
    [InlineData("soon")]
    [InlineData("2025-03")]
    [InlineData("2025 03 09")]
    [InlineData("2025-03-09x")]
    [InlineData("2025-02-29")]
    [InlineData("2025-13-01")]
    [InlineData("2025-03-09 24:00:00")]
    [InlineData("2025-03-99999999999999999999")]
    [InlineData("2025030907050")]
    [InlineData("0000-00-00")]
    [InlineData("9999-12-31 23:59:59.5")]
    [InlineData("2025-03-00 23:59:59.5")]
    [InlineData("2025-03-09Z")]
    [InlineData("2025-03-09 07:05:01+14:01")]
    [InlineData("2025-03-09 07:05:01-00:00")]
    public void Text_that_is_no_date_time_is_null(string text) =>
        Assert.Equal(Invalid, Cast(CastStringAsTime, $"varchar:{text}", "datetime"));

    [Theory]
    [InlineData(CastStringAsTime, "varchar:2025-03-09 23:59:59.5", "date", "2025-03-10")]
    [InlineData(CastStringAsTime, "varchar:1970-01-01 01:00:01", "timestamp", "1970-01-01 01:00:01")]
    [InlineData(CastStringAsTime, "varchar:1970-01-01 01:00:00", "timestamp", Invalid)]
    [InlineData(CastStringAsTime, "varchar:2038-01-19 04:14:08", "timestamp", Invalid)]
    [InlineData(CastIntAsTime, "bigint:0", "date", "0000-00-00")]
    [InlineData(CastIntAsTime, "bigint:100", "date", Invalid)]
    [InlineData(CastIntAsTime, "bigint:309", "date", "2000-03-09")]
    [InlineData(CastIntAsTime, "bigint:700309", "datetime(1)", "1970-03-09 00:00:00.0")]
    [InlineData(CastIntAsTime, "bigint:20250309", "date", "2025-03-09")]
    [InlineData(CastIntAsTime, "bigint:250309070501", "datetime", "2025-03-09 07:05:01")]
    [InlineData(CastIntAsTime, "bigint:990309070501", "datetime", "1999-03-09 07:05:01")]
    [InlineData(CastIntAsTime, "bigint:20250309070560", "datetime", Invalid)]
    [InlineData(CastIntAsTime, "bigint:-20250309", "date", Invalid)]
    [InlineData(CastIntAsTime, "year:2025", "datetime", "2025-00-00 00:00:00")]
    [InlineData(CastRealAsTime, "double:20250309.75", "datetime(2)", "2025-03-09 00:00:00.00")]
    [InlineData(CastRealAsTime, "double:20250309070501.25", "datetime(1)", "2025-03-09 07:05:01.3")]
    [InlineData(CastRealAsTime, "double:1e300", "datetime", Invalid)]
    [InlineData(CastDecimalAsTime, "decimal:20251231235959.5", "datetime", "2026-01-01 00:00:00")]
    [InlineData(CastDecimalAsTime, "decimal:0.00", "date", "0000-00-00")]
    [InlineData(CastDecimalAsTime, "decimal:-0.4", "date", Invalid)]
    [InlineData(CastTimeAsTime, "datetime(2):2025-03-09 23:59:59.95", "datetime(1)", "2025-03-10 00:00:00.0")]
    [InlineData(CastTimeAsTime, "datetime(2):2025-03-09 23:59:59.95", "date", "2025-03-09")]
    [InlineData(CastTimeAsTime, "datetime(1):2025-03-00 23:59:59.5", "datetime", "error 1292")]
    [InlineData(CastTimeAsTime, "date:2025-03-09", "datetime(3)", "2025-03-09 00:00:00.000")]
    [InlineData(CastDurationAsTime, "time(1):49:00:00.5", "datetime", "2026-01-03 01:00:01")]
    [InlineData(CastDurationAsTime, "time(1):-00:00:00.1", "date", "2025-12-31")]
    [InlineData(CastJsonAsTime, "json:\"2025-03-09 07:05\"", "datetime", "2025-03-09 07:05:00")]
    [InlineData(CastJsonAsTime, "json:20250309", "date", Invalid)]
    internal void Value_is_cast_to_a_date(ScalarFuncSig cast, string value, string type, string expected) =>
        Assert.Equal(expected, Cast(cast, value, type));

    [Theory]
    [InlineData(CastStringAsDuration, "varchar:7:5", "07:05:00.0")]
    [InlineData(CastStringAsDuration, "varchar: - 2 7 : 5 : 1.25", "-55:05:01.3")]
    [InlineData(CastStringAsDuration, "varchar:2 7", "55:00:00.0")]
    [InlineData(CastStringAsDuration, "varchar:705", "00:07:05.0")]
    [InlineData(CastStringAsDuration, "varchar:7:59:59.96", "08:00:00.0")]
    [InlineData(CastStringAsDuration, "varchar:2025-03-09 07:05:01.25", "07:05:01.3")]
    [InlineData(CastStringAsDuration, "varchar:250309070501", "07:05:01.0")]
    [InlineData(CastStringAsDuration, "varchar:2025-03-09", "00:20:25.0, warning 1292")]
    [InlineData(CastStringAsDuration, "varchar:7:5:", "00:00:07.0, warning 1292")]
    [InlineData(CastStringAsDuration, "varchar:07:05 PM", "07:05:00.0, warning 1292")]
    [InlineData(CastStringAsDuration, "varchar:07:05 at noon", Invalid)]
    [InlineData(CastStringAsDuration, "varchar:-839:00:00", "-838:59:59.0, warning 1292")]
    [InlineData(CastStringAsDuration, "varchar:7:60", Invalid)]
    [InlineData(CastStringAsDuration, "varchar:", Invalid)]
    [InlineData(CastIntAsDuration, "bigint:-8385959", "-838:59:59.0")]
    [InlineData(CastIntAsDuration, "bigint:8385960", "NULL, warning 1690")]
    [InlineData(CastIntAsDuration, "bigint:760", Invalid)]
    [InlineData(CastIntAsDuration, "bigint:20250309070501", "07:05:01.0")]
    [InlineData(CastRealAsDuration, "double:-70501.25", "-07:05:01.3")]
    [InlineData(CastRealAsDuration, "double:8390000", Invalid)]
    [InlineData(CastDecimalAsDuration, "decimal:20250309070501.44", "07:05:01.4")]
    [InlineData(CastJsonAsDuration, "json:\"7:05\"", "07:05:00.0")]
    [InlineData(CastJsonAsDuration, "json:705", Invalid)]
    internal void Value_is_cast_to_a_duration(ScalarFuncSig cast, string value, string expected) =>
        Assert.Equal(expected, Cast(cast, value, "time(1)"));

    [Theory]
    [InlineData(CastTimeAsInt, "date:2025-03-09", "bigint", "20250309")]
    [InlineData(CastTimeAsInt, "datetime(1):2025-03-31 23:59:59.5", "bigint", "20250401000000")]
    [InlineData(CastTimeAsInt, "datetime:0000-00-00", "bigint", "0")]
    [InlineData(CastDurationAsInt, "time(1):-100:59:59.6", "bigint", "-1010000")]
    [InlineData(CastDurationAsInt, "time:-01:00:00", "year", "2025")]
    [InlineData(CastJsonAsInt, "json:-3", "bigint unsigned", "18446744073709551613")]
    [InlineData(CastJsonAsInt, "json:2.5", "bigint", "2")]
    [InlineData(CastJsonAsInt, "json:1e19", "bigint", "9223372036854775807, warning 1690")]
    [InlineData(CastJsonAsInt, "json:true", "bigint", "1")]
    [InlineData(CastJsonAsInt, "json:null", "bigint", "0, warning 1292")]
    [InlineData(CastJsonAsInt, "json:\"-0.25e1\"", "bigint", "-3")]
    [InlineData(CastJsonAsInt, "json:\"7 days\"", "bigint", "7, warning 1292")]
    [InlineData(CastJsonAsInt, "json:\"1e400\"", "bigint unsigned", "18446744073709551615, warning 1690")]
    [InlineData(CastJsonAsDecimal, "json:18446744073709551615", "decimal(22,1)", "18446744073709551615.0")]
    [InlineData(CastJsonAsDecimal, "json:1.5e-7", "decimal(9,8)", "0.00000015")]
    [InlineData(CastJsonAsDecimal, "json:1000", "decimal(4,1)", "999.9, warning 1690")]
    [InlineData(CastJsonAsDecimal, "json:true", "decimal(4,1)", "1.0")]
    [InlineData(CastJsonAsDecimal, "json:\"2.5 kg\"", "decimal(4,1)", "2.5, warning 1265")]
    [InlineData(CastJsonAsDecimal, "json:[1]", "decimal(4,1)", "0.0, warning 1292")]
    internal void Value_is_cast_to_a_number(ScalarFuncSig cast, string value, string type, string expected) =>
        Assert.Equal(expected, Cast(cast, value, type));

    /// <summary>TiDB's own evaluation differs in these cases.</summary>
    [Theory]
    [InlineData(CastStringAsTime, "varchar:5-3-9", "date", "0005-03-09")]
    [InlineData(CastStringAsTime, "varchar:2025-03-09 07:05:01.5 ", "datetime(1)", "2025-03-09 07:05:01.5")]
    [InlineData(CastStringAsTime, "varchar:2025.03.09 7", "datetime", "2025-03-09 07:00:00")]
    [InlineData(CastStringAsTime, "varchar:2503091x", "date", Invalid)]
    [InlineData(CastStringAsDuration, "varchar:2025+03+09 07:05:01", "time", "07:05:01")]
    [InlineData(CastStringAsDuration, "varchar:10000000000", "time", Invalid)]
    [InlineData(CastTimeAsTime, "datetime(1):9999-12-31 23:59:59.5", "datetime", Invalid)]
    [InlineData(CastTimeAsTime, "datetime(1):2025-03-30 01:59:59.5", "datetime", "2025-03-30 02:00:00")]
    [InlineData(CastTimeAsTime, "date:2025-02-31", "datetime", "2025-02-31 00:00:00")]
    [InlineData(CastDurationAsInt, "time(1):-00:00:00.5", "bigint", "-1")]
    [InlineData(CastJsonAsInt, "json:18446744073709551615", "bigint", "-1")]
    [InlineData(CastJsonAsDuration, "json:\"noon\"", "time", Invalid)]
    internal void Cast_follows_MySQL_and_TiKV(ScalarFuncSig cast, string value, string type, string expected) =>
        Assert.Equal(expected, Cast(cast, value, type));

    [Theory]
    [InlineData(CastTimeAsJson, "datetime(1):2025-03-09 07:05:01.5", "2025-03-09 07:05:01.5", "07:05:01.5")]
    [InlineData(CastDurationAsJson, "time(1):31:05:01.5", "2026-01-02 07:05:01.5", "31:05:01.5")]
    internal void Time_is_taken_out_of_json(ScalarFuncSig toJson, string value, string time, string duration)
    {
        var json = new SqlCall(toJson, "json", value).Evaluate();
        Expression[] argument = [new(new SqlType(ColumnType.Json), _ => json)];

        Assert.Equal(time, Convert(CastJsonAsTime, ColumnType.DateTime).ToString());
        Assert.Equal(duration, Convert(CastJsonAsDuration, ColumnType.Time).Duration.Format(fsp: 1));

        Datum Convert(ScalarFuncSig cast, ColumnType type) =>
            FunctionRegistry.Find(cast)(
                new FunctionCall(new SqlType(type, Scale: 1), argument, InBerlin(), ByteString.Empty)
            )([]);
    }

    [Theory]
    [InlineData("2025-03-09", "2025-03-09")]
    [InlineData("2025-03-00", "error 1292")]
    [InlineData("soon", "error 1292")]
    public void Strict_statement_fails_for_an_invalid_or_incomplete_date(string text, string expected)
    {
        var call = new SqlCall(CastStringAsTime, "date", $"varchar:{text}") { EvalContext = new(new DAGRequest()) };
        Assert.Equal(expected, call.Outcome());
    }

    internal static EvalContext InBerlin() =>
        new(new DAGRequest { Flags = SqlCall.SelectFlags, TimeZoneName = "Europe/Berlin" })
        {
            StartedAt = RecordedRequest.Now,
        };

    private static string Cast(ScalarFuncSig cast, string value, string type) =>
        new SqlCall(cast, type, value) { EvalContext = InBerlin() }.Outcome();
}
