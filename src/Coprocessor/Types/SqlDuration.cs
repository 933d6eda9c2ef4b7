namespace TiKvActors.Coprocessor.Types;

/// <summary>A value of MySQL's type TIME: up to 838 hours, with a sign. Its parts have no sign.</summary>
internal readonly record struct SqlDuration(long Nanoseconds)
{
    /// <summary>The length of 838:59:59.</summary>
    public const long MaxMicroseconds = (839 * 3600 - 1) * TimeSpan.MicrosecondsPerSecond;

    public long TotalMicroseconds => Nanoseconds / 1000;

    public long TotalSeconds => Nanoseconds / 1_000_000_000;

    public long Hour => Math.Abs(TotalSeconds) / 3600;

    public long Minute => Math.Abs(TotalSeconds) / 60 % 60;

    public long Second => Math.Abs(TotalSeconds) % 60;

    public long Microsecond => Math.Abs(Nanoseconds / 1000) % 1_000_000;

    public static SqlDuration OfMicroseconds(long microseconds) => new(microseconds * 1000);

    /// <summary>Rounds to a number of fractional digits, half away from zero.</summary>
    public SqlDuration Round(int fsp)
    {
        var unit = (long)SqlDecimal.PowerOfTen(9 - fsp);
        return new SqlDuration((Nanoseconds + Math.Sign(Nanoseconds) * unit / 2) / unit * unit);
    }

    /// <summary>Returns the digits as one number, such as 235959.5.</summary>
    public SqlDecimal ToNumber(int fsp) => NumberText.ParseDecimal(Format(fsp).Replace(":", ""), out _);

    public string Format(int fsp) =>
        $"{(Nanoseconds < 0 ? "-" : "")}{Hour:00}:{Minute:00}:{Second:00}{(fsp == 0 ? "" : $".{Microsecond:000000}"[..(fsp + 1)])}";
}
