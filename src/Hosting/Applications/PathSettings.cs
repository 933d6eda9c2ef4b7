using Akka.Configuration;
using TiKvActors.Client.Configuration;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Hosting.Applications;

/// <summary>The settings of a node that name a file or a directory.</summary>
internal static class PathSettings
{
    private const string DirectoryKey = "tikv.data-directory";

    private static readonly string[] _keys =
    [
        DirectoryKey,
        "tikv.tls.ca-file",
        "tikv.tls.certificate-file",
        "tikv.tls.key-file",
    ];

    /// <summary>Returns the absolute path for each setting that has a relative one.</summary>
    /// <exception cref="ConfigurationException">
    /// The application has probably started in the wrong directory.
    /// </exception>
    public static Dictionary<string, string> Resolve(Config config, ContentRoot root)
    {
        var paths = FindRelative(config).ToDictionary(key => key, key => root.Resolve(config.GetString(key)));
        if (paths.TryGetValue(DirectoryKey, out var directory) && !StoreEngines.Exist(directory))
            CheckNoDataBesideProgram(config.GetString(DirectoryKey), directory);
        return paths;
    }

    /// <summary>
    /// Checks the paths of a shared actor system. Its settings are fixed in Akka.Hosting's builder, which doesn't
    /// expose the host's services.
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

    /// <summary>
    /// Unless the application sets a content root, .NET takes the working directory, wherever that is.
    /// </summary>
    private static void CheckNoDataBesideProgram(string relative, string resolved)
    {
        var besideProgram = Path.GetFullPath(relative, AppContext.BaseDirectory);
        if (StoreEngines.Exist(besideProgram))
            throw new ConfigurationException(
                $"the data directory \"{relative}\" would be a new, empty database in {resolved}, but there is one in "
                    + $"{besideProgram}. Start the application in its own directory, set its content root, "
                    + "or use an absolute path"
            );
    }

    private static IEnumerable<string> FindRelative(Config config) =>
        _keys.Where(key => ContentRoot.IsRelative(config.GetString(key)));
}
