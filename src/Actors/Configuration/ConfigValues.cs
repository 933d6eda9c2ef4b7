using Akka.Configuration;
using Akka.Configuration.Hocon;

namespace TiKvActors.Actors.Configuration;

/// <summary>Lists the settings of a configuration in readable form.</summary>
internal static class ConfigValues
{
    /// <summary>
    /// Returns the value in effect of each setting under <c>akka</c> and <c>tikv</c>, by its path. Secrets are
    /// included.
    /// </summary>
    public static SortedDictionary<string, string> Of(Config config)
    {
        var values = new SortedDictionary<string, string>(StringComparer.Ordinal);
        foreach (var root in new[] { "akka", "tikv" })
        {
            if (!config.IsEmpty && config.GetValue(root) is { } value)
                Add(values, root, value);
        }

        return values;
    }

    private static void Add(SortedDictionary<string, string> values, string name, HoconValue value)
    {
        if (value.IsObject())
        {
            foreach (var (key, item) in value.GetObject().Items)
                Add(values, $"{name}.{key}", item);
        }
        else
        {
            // Where a name occurs twice, the first value is in effect.
            values.TryAdd(
                name,
                value.IsArray() ? $"[{string.Join(", ", value.GetStringList())}]" : value.GetString() ?? ""
            );
        }
    }
}
