using Akka.Actor;
using Akka.Configuration;
using Akka.Configuration.Hocon;
using Akka.DependencyInjection;
using Akka.Event;
using Akka.Hosting;
using Akka.Serialization;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Nodes;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Node;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Hosting.Applications;

/// <summary>
/// Makes an actor system of Akka.Hosting a node itself (<c>shareActorSystem</c>).
/// </summary>
/// <param name="serializers">
/// The setup with the serializers that the application has given so far; null if it has given none.
/// </param>
internal sealed class SharedActorSystem(NodeConfig node, SerializationSetup? serializers)
{
    /// <summary>The settings and sections that later calls of the builder must not change.</summary>
    private static readonly string[] _fixedSettings =
    [
        // These keep messages from creating objects of any type.
        "akka.actor.serializers",
        "akka.actor.serialization-settings",
        // The node has read these already, so it would show the later values and ignore them.
        "tikv.access",
        "tikv.allow-plaintext",
        "tikv.allowed-hosts",
        "tikv.data-directory",
        "tikv.grpc",
        "tikv.tls",
        // Akka.Hosting's methods for remoting and clustering change these, and the cluster relies on them.
        "akka.remote.dot-netty.tcp.hostname",
        "akka.remote.dot-netty.tcp.port",
        "akka.cluster.roles",
        "akka.cluster.split-brain-resolver.active-strategy",
        "akka.cluster.split-brain-resolver.keep-majority.role",
    ];

    /// <summary>
    /// Puts the node's configuration before what the builder has so far, except for its settings under <c>tikv</c>.
    /// </summary>
    /// <exception cref="ConfigurationException">An option is missing, malformed or out of range.</exception>
    public static SharedActorSystem Configure(AkkaConfigurationBuilder builder, TikvNodeOptions options)
    {
        if (builder.Configuration.HasValue && builder.Configuration.Value.GetValue("tikv") is { } earlier)
            options.UseConfig(Only("tikv", earlier));
        PathSettings.CheckAbsolute(options.ToCheckedConfig());
        var node = SyncOverAsync.Wait(NodeConfig.CreateAsync(options.ToCheckedConfig(), options.Setups));
        builder.AddHocon(node.Hocon, HoconAddMode.Prepend).WithActorRefProvider(ProviderSelection.Cluster.Instance);
        foreach (var setup in node.Setups)
            builder.AddSetup(setup);
        builder.AddSetup(
            new LogLevelGuard(_ => "the node runs in the actor system of an application, which sets the level itself")
        );
        var serializers = AddStartChecks(builder, node);
        if (!builder.Setups.OfType<LogFilterSetup>().Any())
            builder.AddSetup(RemotingLogFilter.WithoutLostConnections);
        return new SharedActorSystem(node, serializers);
    }

    /// <exception cref="ConfigurationException">
    /// The system can't be a member, for example because of its name.
    /// </exception>
    public Task<TikvNode> StartAsync(ActorSystem system)
    {
        CheckUnchanged(node.Hocon, system);
        if (
            serializers is not null
            && !ReferenceEquals(system.Settings.Setup.Get<SerializationSetup>().Value, serializers)
        )
            throw new ConfigurationException(NodeConfig.OneSerializationSetup);
        return TikvNode.StartInAsync(system, node);
    }

    /// <summary>
    /// Checks the settings and waits for a predecessor, in the only code that runs before Akka creates its serializers
    /// and opens its port. If one of Akka's own serializers came back, Akka would only report a missing constructor.
    /// </summary>
    /// <returns>The new setup if it also creates serializers of the application; otherwise null.</returns>
    private static SerializationSetup? AddStartChecks(AkkaConfigurationBuilder builder, NodeConfig node)
    {
        var own = builder.Setups.OfType<SerializationSetup>().FirstOrDefault();
        if (builder.Setups.RemoveWhere(setup => setup is SerializationSetup) > 1)
            throw new ConfigurationException(NodeConfig.OneSerializationSetup);
        var isFirstCall = true;
        var checking = SerializationSetup.Create(system =>
        {
            CheckUnchanged(node.Hocon, system);
            // Akka calls this again whenever an extension adds settings. By then the node would wait for itself.
            if (isFirstCall)
                WaitForPredecessor(node, system);
            isFirstCall = false;
            return own?.CreateSerializers(system) ?? [];
        });
        builder.AddSetup(checking);
        return own is null ? null : checking;
    }

    private static void WaitForPredecessor(NodeConfig node, ActorSystem system)
    {
        var services = system.Settings.Setup.Get<DependencyResolverSetup>().Value.DependencyResolver;
        var log = services.GetService<ILoggerFactory>()?.CreateLogger(NodeLogger.Category);
        var stopping = services.GetService<IHostApplicationLifetime>()?.ApplicationStopping ?? CancellationToken.None;
        var predecessor = new PredecessorWait(reason => log?.PredecessorAwaited(reason), stopping);
        SyncOverAsync.Wait(predecessor.WaitAsync(node));
    }

    private static void CheckUnchanged(Config config, ActorSystem system)
    {
        var planned = ConfigValues.Of(config);
        foreach (var key in _fixedSettings.SelectMany(section => planned.Keys.Where(key => IsIn(section, key))))
        {
            var needed = TextOf(config.GetValue(key));
            var actual = TextOf(system.Settings.Config.GetValue(key));
            if (actual != needed)
                throw new ConfigurationException(
                    $"a call after WithTikv has changed {key} from \"{needed}\" to \"{actual}\": "
                        + "move that call before WithTikv, "
                        + $"and set the node's address and roles in {nameof(TikvNodeOptions)}"
                );
        }
    }

    private static bool IsIn(string section, string key) =>
        key == section || key.StartsWith($"{section}.", StringComparison.Ordinal);

    private static string? TextOf(HoconValue value) =>
        value.IsArray() ? string.Join(", ", value.GetStringList()) : value.GetString();

    private static Config Only(string key, HoconValue value)
    {
        var root = new HoconValue();
        var entries = new HoconObject();
        entries.Items[key] = value;
        root.AppendValue(entries);
        return new Config(new HoconRoot(root));
    }
}
