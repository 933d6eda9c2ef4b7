namespace TiKvActors.Protocol.Common;

internal static class Plurals
{
    /// <summary>Returns a regular noun in the form for a count: "store" or "stores".</summary>
    public static string Plural(double count, string noun) => count == 1 ? noun : $"{noun}s";

    /// <summary>Returns "1 store", or "2 stores".</summary>
    public static string Count(long count, string noun) => $"{count} {Plural(count, noun)}";
}
