using System.Text.Encodings.Web;
using System.Text.Json;
using Akka.Actor;
using Akka.Configuration;
using Akka.DependencyInjection;
using Microsoft.Extensions.Logging;
using TiKvActors.Client.Configuration;

namespace TiKvActors.Client;

/// <summary>
/// Finds the clients of an actor system's plugins. Plugins with the same connection string share one. Thread-safe.
/// </summary>
internal sealed class PluginClients(ActorSystem system) : IExtension
{
    private readonly Dictionary<string, TikvClient> _owned = [];

    /// <summary>The application's loggers; null without Akka.Hosting.</summary>
    public ILoggerFactory? Loggers => FindService<ILoggerFactory>();

    private IClientRedirect? Redirect =>
        system.Settings.Setup.Get<ClientRedirectSetup>() is { HasValue: true } setup
            ? setup.Value.Redirect
            : FindService<IClientRedirect>();

    public static PluginClients Of(ActorSystem system) => system.WithExtension<PluginClients, Provider>();

    /// <summary>Returns the settings that every plugin has, in HOCON. Omits those that are null.</summary>
    public static string ToHocon(string? connectionString, string? keyPrefix)
    {
        return Line("connection-string", connectionString) + Line("key-prefix", keyPrefix);

        static string Line(string name, string? text) =>
            text is null
                ? ""
                : $"{name} = \"{JsonEncodedText.Encode(text, JavaScriptEncoder.UnsafeRelaxedJsonEscaping)}\"\n";
    }

    /// <param name="plugin">The plugin's section of the configuration.</param>
    /// <exception cref="ConfigurationException">Neither the section nor the application names a cluster.</exception>
    /// <exception cref="InvalidRequestException">The connection string is malformed.</exception>
    public ITikvClient For(Config plugin)
    {
        if (plugin.GetString("connection-string") is { Length: > 0 } connectionString)
            return Open(connectionString);
        return FindApplicationClient()
            ?? throw new ConfigurationException(
                "the plugin has no cluster: give it a connection string, or call AddTikvClient, "
                    + "AddTikvNode or WithTikv"
            );
    }

    /// <summary>Returns the application's client, for a plugin that has a connection string of its own.</summary>
    /// <returns>Null if the plugin has no connection string, or the application has no client.</returns>
    public ITikvClient? FindOtherThan(Config plugin) =>
        plugin.GetString("connection-string") is { Length: > 0 } ? FindApplicationClient() : null;

    private ITikvClient? FindApplicationClient() =>
        system.Settings.Setup.Get<TikvClientSetup>() is { HasValue: true } setup
            ? setup.Value.ClientOf(system)
            : FindService<ITikvClient>();

    private TikvClient Open(string connectionString)
    {
        lock (_owned)
        {
            if (_owned.TryGetValue(connectionString, out var client))
                return client;
            var options = new TikvClientOptions { LoggerFactory = Loggers }.Apply(connectionString);
            client = Redirect?.CreateClient(options) ?? new TikvClient(options);
            system.RegisterOnTermination(client.Dispose);
            return _owned[connectionString] = client;
        }
    }

    private T? FindService<T>()
        where T : class =>
        system.Settings.Setup.Get<DependencyResolverSetup>() is { HasValue: true } setup
            ? setup.Value.DependencyResolver.GetService<T>()
            : null;

    private sealed class Provider : ExtensionIdProvider<PluginClients>
    {
        public override PluginClients CreateExtension(ExtendedActorSystem system) => new(system);
    }
}
