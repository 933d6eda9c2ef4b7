using System.Collections.Immutable;
using System.Text;
using System.Text.Unicode;
using Akka.Configuration;
using Akka.Configuration.Hocon;
using TiKvActors.Actors.Nodes;
using TiKvActors.Host.Management;
using TiKvActors.Node.Lifecycle;

namespace TiKvActors.Host.Terminal;

/// <summary>Reads the settings that the user gives, in HOCON.</summary>
internal static class UserSettings
{
    private static readonly Config _known = ManagementSettings.Reference().WithFallback(NodeOptions.Defaults);

    /// <summary>
    /// Returns the settings of --set and --config. Single settings win over files, and an earlier file over a later
    /// one.
    /// </summary>
    /// <param name="settings">Each of the form <c>key=value</c>.</param>
    /// <exception cref="CommandException">
    /// A setting or file is invalid, or has an unknown name under <c>tikv</c>.
    /// </exception>
    public static IReadOnlyList<SettingSource> Sources(IEnumerable<string> settings, IEnumerable<string> files) =>
        [
            .. settings.Select(setting => new SettingSource(SettingOrigins.CommandLine, ParseSetting(setting))),
            .. files.Select(file => new SettingSource(Path.GetFileName(file), Read(file))),
        ];

    /// <summary>Returns the settings of all sources. An earlier source wins over a later one.</summary>
    public static Config Combine(IEnumerable<SettingSource> sources) =>
        sources
            .Where(source => !source.Config.IsEmpty)
            .Aggregate(Config.Empty, (all, next) => all.WithFallback(next.Config));

    /// <summary>Returns the setup that tells a node of this binary where its settings come from.</summary>
    public static SettingOrigins OriginsOf(IReadOnlyList<SettingSource> sources) =>
        new SettingOrigins(sources, SettingOrigins.CommandLine).WithDefaults(ManagementSettings.Reference());

    private static Config ParseSetting(string setting)
    {
        if (setting.IndexOf('=', StringComparison.Ordinal) < 1)
            throw new CommandException(ExitCode.BadUsage, $"--set {setting}: it must be of the form key=value");
        try
        {
            return Parse(setting);
        }
        catch (FormatException e)
        {
            // The value may be a secret, and a server's errors end up in logs.
            throw new CommandException(ExitCode.BadUsage, $"--set {setting.Split('=')[0]}: {e.Message}");
        }
    }

    public static Config Read(string file)
    {
        try
        {
            return StrictHocon.WithKnownNames(ReadFile(Path.GetFullPath(file), []), _known);
        }
        catch (Exception e) when (IsOfFile(e))
        {
            throw new CommandException(ExitCode.BadUsage, $"{file}: {e.Message}");
        }
    }

    /// <exception cref="FormatException">The text is invalid, or has an unknown name under <c>tikv</c>.</exception>
    public static Config Parse(string text) => StrictHocon.Parse(text, _known);

    /// <param name="including">The files that include this one, directly or indirectly.</param>
    private static Config ReadFile(string file, ImmutableList<string> including)
    {
        var bytes = File.ReadAllBytes(file);
        if (!Utf8.IsValid(bytes))
            throw new FormatException("the file is not UTF-8");
        return StrictHocon.Parse(Encoding.UTF8.GetString(bytes).TrimStart('\uFEFF'), name =>
            Include(name, including.Add(file))
        );
    }

    /// <summary>Reads a file whose name is relative to the directory of the one that includes it.</summary>
    private static HoconRoot Include(string name, ImmutableList<string> including)
    {
        var file = Path.GetFullPath(name, Path.GetDirectoryName(including[^1])!);
        try
        {
            if (including.Contains(file))
                throw new FormatException("the file includes itself");
            // Substitutions are resolved within the file. Akka would look for them under a wrong path in the including
            // one.
            return new HoconRoot(ReadFile(file, including).Root, []);
        }
        catch (Exception e) when (IsOfFile(e))
        {
            throw new FormatException($"include \"{name}\" ({file}): {e.Message}", e);
        }
    }

    private static bool IsOfFile(Exception e) => e is IOException or UnauthorizedAccessException or FormatException;
}
