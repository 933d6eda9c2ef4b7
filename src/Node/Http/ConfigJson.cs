using System.Text.Json;
using Akka.Actor;
using TiKvActors.Actors.Nodes;

namespace TiKvActors.Node.Http;

/// <summary>Shows the settings in effect, key by key, without secrets.</summary>
internal static class ConfigJson
{
    public const string ContentType = "application/json";

    private static readonly JsonSerializerOptions _options = new()
    {
        WriteIndented = true,
        Encoder = System.Text.Encodings.Web.JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    /// <param name="sections">Settings that TiKV's tools look for, under TiKV's names.</param>
    public static string Text(ActorSystem system, params IEnumerable<(string Name, object Settings)> sections)
    {
        var keys = new SortedDictionary<string, object>(StringComparer.Ordinal);
        foreach (var (name, settings) in sections)
            keys.Add(name, settings);
        foreach (var (name, value) in SettingRedaction.Of(system))
            keys.TryAdd(name, value);
        return JsonSerializer.Serialize(keys, _options);
    }
}
