namespace TiKvActors.Support;

/// <summary>
/// The tier of this test run. A test that repeats something for many seeds or rounds does fewer of them in the default
/// tier. A test that belongs to the full tier alone has <c>[Trait("Tier", "Full")]</c> instead.
/// </summary>
internal static class Tier
{
    /// <summary>Whether <c>TKV_FULL</c> is 1, as <c>./tkv test --full</c> sets it.</summary>
    public static bool IsFull { get; } = Environment.GetEnvironmentVariable("TKV_FULL") == "1";

    /// <summary>Returns the count for this run's tier.</summary>
    public static int Count(int usual, int full) => IsFull ? full : usual;
}
