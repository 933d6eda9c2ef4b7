using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Configuration;

namespace TiKvActors.Actors.Nodes;

/// <summary>
/// Records where a node's settings come from. A setting's origin is the first source that has the value in effect. The
/// library's own defaults are the last source.
/// </summary>
/// <param name="sources">The sources of the configuration, highest priority first.</param>
/// <param name="other">
/// The origin of values that no source has, because the host has computed them from its options.
/// </param>
internal sealed class SettingOrigins(IReadOnlyList<SettingSource> sources, string other) : Setup
{
    public const string Default = "default";
    public const string CommandLine = "command line";
    public const string Application = "application";

    /// <summary>The origins in an application: whatever is no default comes from the application.</summary>
    public static SettingOrigins OfApplication { get; } = new([], Application);

    internal IReadOnlyList<SettingSource> Sources => sources;

    internal string Other => other;

    /// <summary>
    /// The sources that come with the program. Their origin doesn't distinguish them from a file that is named
    /// "default".
    /// </summary>
    internal IReadOnlyList<Config> Defaults { get; private init; } = [];

    /// <summary>
    /// Returns these origins with further defaults, which have lower priority than all sources so far.
    /// </summary>
    public SettingOrigins WithDefaults(Config defaults) =>
        new([.. sources, new SettingSource(Default, defaults)], other) { Defaults = [.. Defaults, defaults] };

    internal static SettingOrigins Of(ActorSystem system) =>
        system.Settings.Setup.Get<SettingOrigins>().GetOrElse(OfApplication);
}

/// <summary>A part of a node's configuration.</summary>
/// <param name="Origin">The name of a file, or a constant of <see cref="SettingOrigins"/>.</param>
internal sealed record SettingSource(string Origin, Config Config);
