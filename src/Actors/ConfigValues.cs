using Akka.Configuration;
using Akka.Configuration.Hocon;

namespace TiKvActors.Actors;

/// <summary>Lists the settings of a configuration for people.</summary>
public static class ConfigValues
{
    private const string Hidden = "(not shown)";

    private static readonly string[] _secretNames =
        ["password", "secret", "token", "credential", "secure-cookie", "connection-string", "headers"];

    /// <summary>Returns the value in force of each setting under <c>akka</c> and <c>tikv</c>, by its path. Secrets are included.</summary>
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

    /// <summary>Returns a value as it may be shown: a secret is replaced, and so is a URL with a user or a query.</summary>
    public static string WithoutSecret(string name, string value) =>
        _secretNames.Any(secret => name.Contains(secret, StringComparison.OrdinalIgnoreCase))
        || (Uri.TryCreate(value, UriKind.Absolute, out var url) && url.Scheme is "http" or "https" && (url.UserInfo + url.Query).Length > 0)
            ? Hidden
            : value;

    private static void Add(SortedDictionary<string, string> values, string name, HoconValue value)
    {
        if (value.IsObject())
        {
            foreach (var (key, item) in value.GetObject().Items)
                Add(values, $"{name}.{key}", item);
        }
        else
        {
            // Where a name occurs twice, the first value is in force.
            values.TryAdd(name, value.IsArray() ? $"[{string.Join(", ", value.GetStringList())}]" : value.GetString() ?? "");
        }
    }
}
