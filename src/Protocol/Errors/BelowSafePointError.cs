namespace TiKvActors.Protocol.Errors;

/// <summary>
/// The error for a transaction that begins or reads before the GC safe point. TiKV has no field for this error. The
/// text is that of TiKV's clients, which users know.
/// </summary>
internal static class BelowSafePointError
{
    private const string Beginning = "GC life time is shorter than transaction duration";

    public static string Describe(ulong startTs, ulong safePoint) =>
        $"{Beginning}, transaction starts at {startTs}, GC safe point is {safePoint}";

    public static bool Is(string message) => message.StartsWith(Beginning, StringComparison.Ordinal);
}
