using Akka.Configuration;
using Akka.Configuration.Hocon;
using TiKvActors.Actors.Configuration;

namespace TiKvActors.Node.Lifecycle;

/// <summary>Parses settings that a user has written, and refuses the mistakes that Akka.NET would ignore.</summary>
internal static class StrictHocon
{
    /// <param name="known">A configuration that has every setting under <c>tikv</c>.</param>
    /// <exception cref="FormatException">The text is invalid, or has an unknown name under <c>tikv</c>.</exception>
    public static Config Parse(string text, Config known) =>
        WithKnownNames(
            Parse(text, name => throw new FormatException($"include \"{name}\" is only possible in a file")),
            known
        );

    /// <exception cref="FormatException">The text is invalid.</exception>
    public static Config Parse(string text, Func<string, HoconRoot> include)
    {
        HoconSyntax.Check(text);
        return ConfigurationFactory.ParseString(text, include);
    }

    /// <exception cref="FormatException">
    /// A name under <c>tikv</c> is not in <paramref name="known"/>, or has no value.
    /// </exception>
    public static Config WithKnownNames(Config config, Config known)
    {
        if (config.GetValue("tikv") is { } ours)
            CheckNames("tikv", ours, known.GetValue("tikv"));
        return config;
    }

    /// <exception cref="FormatException">A name begins with neither <c>tikv</c> nor <c>akka</c>.</exception>
    public static Config WithKnownRoots(Config config) =>
        config.AsEnumerable().Select(entry => entry.Key).FirstOrDefault(name => name is not ("tikv" or "akka"))
            is { } unknown
            ? throw new FormatException(
                $"\"{unknown}\" is not a setting: every name must begin with \"tikv.\" or \"akka.\""
            )
            : config;

    private static void CheckNames(string path, HoconValue given, HoconValue known)
    {
        if (!given.IsObject() || !known.IsObject())
            return;
        var names = known.GetObject().Items;
        foreach (var (name, value) in given.GetObject().Items)
        {
            if (!names.TryGetValue(name, out var meant))
            {
                var listed = names
                    .Keys.Where(key => $"{path}.{key}" != TikvSettings.InternalPath)
                    .Order(StringComparer.Ordinal);
                throw new FormatException($"{path}.{name} is not a setting; {path} has {string.Join(", ", listed)}");
            }

            if (value.IsEmpty)
                throw new FormatException($"{path}.{name} has no value");
            CheckNames($"{path}.{name}", value, meant);
        }
    }
}
