using System.Text.Json;

namespace TiKvActors.Repository.Tests.Deployment;

/// <summary>What the Dockerfile says about the processes of a container.</summary>
internal static class Image
{
    private static readonly ILookup<string, string> _instructions = File.ReadAllText(
            Path.Combine(Checkout.Root, "deploy", "container", "Dockerfile")
        )
        .Replace("\\\n", "")
        .Split("\nFROM ")[^1]
        .Split('\n')
        .Select(line => line.Split(' ', 2))
        .Where(words => words.Length == 2)
        .ToLookup(words => words[0], words => words[1]);

    public static IReadOnlyDictionary<string, string> Environment { get; } =
        _instructions["ENV"]
            .Select(variable => variable.Split('=', 2))
            .ToDictionary(parts => parts[0], parts => parts[1]);

    /// <summary>The ids of the user and the group, as <c>user:group</c>.</summary>
    public static string User => _instructions["USER"].Single();

    public static string[] Entrypoint => Words(_instructions["ENTRYPOINT"].Single());

    public static string[] HealthCheck => Words(_instructions["HEALTHCHECK"].Single().Split(" CMD ")[1]);

    private static string[] Words(string json) => JsonSerializer.Deserialize<string[]>(json)!;
}
