using Akka.Configuration;
using TiKvActors.Client;

namespace TiKvActors.Hosting.Applications;

/// <summary>The settings of a node that name a file or a directory.</summary>
internal static class NodePaths
{
    private static readonly string[] _keys =
    [
        "tikv.data-directory",
        "tikv.tls.authority-file",
        "tikv.tls.certificate-file",
        "tikv.tls.key-file",
    ];

    /// <summary>Returns the absolute path for each setting that has a relative one.</summary>
    public static Dictionary<string, string> Resolve(Config config, ContentRoot root) =>
        FindRelative(config).ToDictionary(key => key, key => root.Resolve(config.GetString(key)));

    /// <summary>
    /// Checks the paths of a shared actor system. Its settings are fixed in Akka.Hosting's builder, which doesn't expose
    /// the host's services.
    /// </summary>
    /// <exception cref="ConfigurationException">A path is relative.</exception>
    public static void CheckAbsolute(Config config)
    {
        if (FindRelative(config).FirstOrDefault() is { } key)
            throw new ConfigurationException(
                $"shareActorSystem needs an absolute path for {key}: "
                    + $"use Path.Combine(builder.Environment.ContentRootPath, \"{config.GetString(key)}\")"
            );
    }

    private static IEnumerable<string> FindRelative(Config config) =>
        _keys.Where(key => ContentRoot.IsRelative(config.GetString(key)));
}
