using System.Text;
using TiKvActors.Coprocessor.Tipb;

namespace TiKvActors.Coprocessor.Types;

/// <summary>
/// The evaluation context: the settings of the SQL statement that a plan belongs to, and the warnings that the plan has
/// raised.
/// </summary>
internal sealed class EvalContext(DAGRequest request, RowBudget? budget = null)
{
    public const int QuotedChars = 128;

    private const int MaxWarnings = 64;

    /// <summary>The memory for each byte of a text that is parsed: the text and two parts of it, in UTF-16.</summary>
    private const int ParsingBytes = 6;

    private readonly StatementFlags _flags = (StatementFlags)request.Flags;
    private SqlTime? _now;

    /// <summary>
    /// What TiDB derives from the kind of statement and the SQL mode. It doesn't send the mode itself.
    /// </summary>
    [Flags]
    private enum StatementFlags : ulong
    {
        IgnoreTruncation = 1,
        WarnOfTruncation = 1 << 1,
        Insert = 1 << 3,
        AllowZeroInDate = 1 << 7,
        WarnOfDivisionByZero = 1 << 8,
    }

    public RowBudget Budget { get; } = budget ?? new();

    /// <summary>The first warnings.</summary>
    public List<Error> Warnings { get; } = [];

    public long WarningCount { get; private set; }

    public bool IsInsert => _flags.HasFlag(StatementFlags.Insert);

    /// <summary>True if a string or a number may be read as a date without a month or a day.</summary>
    public bool AllowsZeroInDate => _flags.HasFlag(StatementFlags.AllowZeroInDate);

    /// <summary>When the store began to execute the plan. TiDB doesn't send the time of its statement.</summary>
    public DateTimeOffset StartedAt { get; init; }

    /// <summary><see cref="StartedAt"/> in the session's zone.</summary>
    public SqlTime Now => _now ??= SqlTime.Of(TimeZoneInfo.ConvertTime(StartedAt, Zone).DateTime);

    /// <summary>A random number that differs for each request.</summary>
    public long Nonce { get; init; }

    public UuidGenerator Uuids => field ??= new UuidGenerator(StartedAt, Nonce);

    /// <summary>The number of fractional digits that a division adds.</summary>
    public int DivisionDigits =>
        request.HasDivPrecisionIncrement ? (int)Math.Min(request.DivPrecisionIncrement, SqlDecimal.MaxScale) : 4;

    public TimeZoneInfo Zone => field ??= FindZone();

    /// <summary>Truncates a value for a message.</summary>
    public static string Quote(string value) => value[..Math.Min(value.Length, QuotedChars)];

    /// <inheritdoc cref="Quote(string)"/>
    public string Quote(Datum value)
    {
        const int MaxBytesPerCharacter = 4;
        if (value.Kind is not (DatumKind.String or DatumKind.Json))
            return Quote(value.ToString());
        var text = value.Kind == DatumKind.Json ? JsonText.Format(value.Json, this).Span : value.Bytes;
        return Quote(Encoding.UTF8.GetString(text[..Math.Min(text.Length, MaxBytesPerCharacter * QuotedChars)]));
    }

    /// <summary>Returns a value as text, and pays for parsing it as a number, a time or a path.</summary>
    public string TextOf(Datum value)
    {
        if (value.Kind == DatumKind.Json)
            value = JsonText.Format(value.Json, this);
        Allocate((long)ParsingBytes * value.Size);
        Spend(value.Size);
        return value.ToString();
    }

    public void Warn(SqlErrorCode code, string message)
    {
        WarningCount++;
        if (WarningCount <= MaxWarnings)
            Warnings.Add(new Error { Code = (int)code, Msg = message });
    }

    /// <summary>
    /// Reports a value that was truncated or clamped. The statement ignores that, gets a warning, or fails.
    /// </summary>
    public void ReportTruncation(SqlErrorCode code, string message)
    {
        if (!_flags.HasFlag(StatementFlags.IgnoreTruncation))
            WarnOrFail(StatementFlags.WarnOfTruncation, code, message);
    }

    /// <inheritdoc cref="ReportTruncation(SqlErrorCode, string)"/>
    public void ReportTruncation(string type, string value, SqlErrorCode code = SqlErrorCode.TruncatedWrongValue) =>
        ReportTruncation(code, $"Truncated incorrect {type} value: '{Quote(value)}'");

    /// <summary>Reports a number that a cast has clamped. As an error it has another code than as a warning.</summary>
    public void ReportOverflow(string type, string value, string target)
    {
        if (_flags.HasFlag(StatementFlags.WarnOfTruncation))
            ReportTruncation(type, value);
        else if (!_flags.HasFlag(StatementFlags.IgnoreTruncation))
            throw SqlException.OutOfRange(target, Quote(value));
    }

    /// <summary>Reports an invalid date or time as a truncation, and returns NULL.</summary>
    public Datum RejectTime(string value)
    {
        ReportTruncation(SqlErrorCode.TruncatedWrongValue, $"Incorrect datetime value: '{Quote(value)}'");
        return Datum.Null;
    }

    /// <summary>Returns NULL with a warning, or fails the statement.</summary>
    public Datum DivideByZero()
    {
        WarnOrFail(StatementFlags.WarnOfDivisionByZero, SqlErrorCode.DivisionByZero, "Division by 0");
        return Datum.Null;
    }

    /// <inheritdoc cref="RowBudget.Spend"/>
    public void Spend(long steps) => Budget.Spend(steps);

    /// <inheritdoc cref="RowBudget.Allocate"/>
    public void Allocate(long bytes) => Budget.Allocate(bytes);

    private void WarnOrFail(StatementFlags warns, SqlErrorCode code, string message)
    {
        if (!_flags.HasFlag(warns))
            throw new SqlException(code, message);
        Warn(code, message);
    }

    private TimeZoneInfo FindZone() =>
        (request.TimeZoneName, request.TimeZoneOffset) switch
        {
            ("" or "UTC" or ['+' or '-', ..], >= -14 * 3600 and <= 14 * 3600 and var seconds) when seconds % 60 == 0 =>
                TimeZoneInfo.CreateCustomTimeZone("session", TimeSpan.FromSeconds(seconds), null, null),
            // TiDB couldn't find the name of its machine's zone.
            ("System", _) => TimeZoneInfo.Local,
            var (name, _) => TimeZoneInfo.TryFindSystemTimeZoneById(name, out var zone)
                ? zone
                : throw new UnsupportedRequestException(
                    $"the store's machine does not know the time zone '{name}': install or update tzdata there"
                ),
        };
}
