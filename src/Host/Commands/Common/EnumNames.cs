namespace TiKvActors.Host.Commands.Common;

/// <summary>Writes values of enumerations as commands do: lower case, with hyphens between the words.</summary>
internal static class EnumNames
{
    public static string Of<T>(T value)
        where T : struct, Enum =>
        string.Concat(
            $"{value}".Select((c, i) => char.IsUpper(c) ? (i == 0 ? "" : "-") + char.ToLowerInvariant(c) : $"{c}")
        );

    /// <returns>The first value if nothing was given.</returns>
    public static T Parse<T>(string? name)
        where T : struct, Enum => Enum.GetValues<T>().FirstOrDefault(value => Of(value) == name);
}
