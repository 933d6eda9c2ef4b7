using System.Text.Unicode;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Host.Terminal;

/// <summary>
/// Refuses arguments and environment variables that are not UTF-8. .NET replaces invalid bytes by U+FFFD, so two
/// different keys could become the same. The operating system's own copy shows whether a U+FFFD was typed or replaces a
/// byte.
/// </summary>
internal static class Utf8InputValidator
{
    private const char Replacement = '\uFFFD';

    /// <returns>A message about the first argument that is not UTF-8; null if all are.</returns>
    public static string? FindEncodingError(string[] arguments)
    {
        if (!Array.Exists(arguments, a => a.Contains(Replacement)))
            return null;
        // The command line begins with the runtime's own arguments.
        var originals = Read("/proc/self/cmdline").TakeLast(arguments.Length).ToList();
        for (var i = 0; i < arguments.Length; i++)
        {
            if (FindEncodingError("argument", arguments[i], originals.ElementAtOrDefault(i)) is { } error)
                return $"{error}; in keys and values write such bytes as \\xNN, or use --hex";
        }

        return null;
    }

    /// <returns>The value of an environment variable; null if it is absent or empty.</returns>
    /// <exception cref="CommandException">The value is not UTF-8.</exception>
    public static string? Variable(string name)
    {
        if (Environment.GetEnvironmentVariable(name) is not { Length: > 0 } value)
            return null;
        var prefix = System.Text.Encoding.UTF8.GetBytes($"{name}=");
        var original = value.Contains(Replacement)
            ? Read("/proc/self/environ").Find(e => e.AsSpan().StartsWith(prefix))?[prefix.Length..]
            : null;
        return FindEncodingError(name, value, original) is { } error
            ? throw new CommandException(ExitCode.BadUsage, error)
            : value;
    }

    /// <param name="original">
    /// The original bytes. Null if the system doesn't provide them: then any U+FFFD is refused.
    /// </param>
    /// <returns>Null if <paramref name="text"/> is what the user gave.</returns>
    internal static string? FindEncodingError(string name, string text, byte[]? original)
    {
        if (!text.Contains(Replacement) || (original is not null && Utf8.IsValid(original)))
            return null;
        if (original is not null)
            return $"{name} {KeyText.Brief(original)} is not UTF-8";
        return $"{name} \"{text}\" is not UTF-8, or contains the character U+FFFD: write that as \\xEF\\xBF\\xBD";
    }

    /// <returns>The strings in a file in which each ends with a zero byte; empty if the file doesn't exist.</returns>
    private static List<byte[]> Read(string file)
    {
        var strings = new List<byte[]>();
        if (!File.Exists(file))
            return strings;
        ReadOnlySpan<byte> rest = File.ReadAllBytes(file);
        for (var end = rest.IndexOf((byte)0); end >= 0; end = rest.IndexOf((byte)0))
        {
            strings.Add(rest[..end].ToArray());
            rest = rest[(end + 1)..];
        }

        return strings;
    }
}
