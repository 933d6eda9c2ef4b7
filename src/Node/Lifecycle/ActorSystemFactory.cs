using System.Net.Sockets;
using System.Reflection;
using System.Security.Cryptography;
using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Configuration;
using TiKvActors.ActorProtocol.Workarounds;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Cluster.Membership;
using TiKvActors.Node.Web;
using TiKvActors.Protocol;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Node.Lifecycle;

/// <summary>Creates the actor system of a node, at its start and at each restart.</summary>
/// <remarks>
/// A node with the roles pd and store gets Akka's role pd only if it is a meta group member, because Akka counts that
/// role when it decides which side of a partition survives. An actor system can't change its roles, so the first one
/// starts with the likely role, and asks for a restart if that is wrong.
/// </remarks>
internal sealed class ActorSystemFactory(NodeConfig node)
{
    public const string PortPath = "akka.remote.dot-netty.tcp.port";
    public const string HostPath = "akka.remote.dot-netty.tcp.hostname";
    public const string RolesPath = "akka.cluster.roles";

    private const string CertificatePath = "akka.remote.dot-netty.tcp.ssl.certificate.path";

    /// <summary>If PD's own load slows each node that runs it, the nodes must not keep restarting in turn.</summary>
    private static readonly TimeSpan _pdMoveInterval = TimeSpan.FromMinutes(10);

    private bool _dropsPdRole;

    public static bool ChangesRole(RestartReason reason) =>
        reason.Cause is RestartCause.BecomesPdNode or RestartCause.BecomesStore;

    /// <param name="restart">Why the previous actor system has terminated; null for the first one.</param>
    /// <exception cref="Storage.CorruptionException">The data directory is corrupt.</exception>
    /// <exception cref="ConfigurationException">A setting is invalid.</exception>
    /// <exception cref="PortInUseException">The port for other nodes is in use.</exception>
    public ActorSystem Create(RestartReason? restart = null)
    {
        try
        {
            var join = JoinConfig.Read(node.Hocon);
            var isFlexible = join is { MayRunPd: true, HasStore: true };
            if (restart is null)
                _dropsPdRole = isFlexible && !IsLikelyMember(join, node.Hocon.GetString("tikv.data-directory"));
            else if (ChangesRole(restart))
                _dropsPdRole = restart.Cause == RestartCause.BecomesStore;
            var owner = new NodeRestartSetup
            {
                MayMovePdAfter = restart?.Cause == RestartCause.SlowsPd ? _pdMoveInterval : TimeSpan.Zero,
                ChangesPdRole = isFlexible,
                IsRestart = restart is not null,
            };
            var hocon = _dropsPdRole ? WithoutPdRoles(node.Hocon) : node.Hocon;
            return JsonLogger.CreateSystem(hocon, config => Create(config, [.. node.Setups, owner]));
        }
        catch (Exception e) when (e is ArgumentException or FormatException)
        {
            throw new ConfigurationException(e.Message, e);
        }
    }

    private static ActorSystem Create(Config config, Setup[] setups)
    {
        // Remoting would bury this error in several others.
        PrivateFields.Load();
        var all = setups.Aggregate(
            BootstrapSetup.Create().WithConfig(config).And(RemotingLogFilter.WithoutLostConnections),
            (others, setup) => others.And(setup)
        );
        try
        {
            return ActorSystem.Create(ClusterMembership.SystemName, all);
        }
        catch (TargetInvocationException e) when (e.InnerException is ConfigurationException refusal)
        {
            throw refusal;
        }
        // Remoting wraps the cause in several exceptions.
        catch (AggregateException e) when (FindCause<CryptographicException>(e) is { } cause)
        {
            var file = config.GetString(CertificatePath);
            var problem = File.Exists(file)
                ? $"cannot be loaded as a PKCS #12 file (.pfx): {cause.Message}"
                : "is missing";
            throw new ConfigurationException($"{CertificatePath}: {file} {problem}", e);
        }
        catch (AggregateException e)
            when (FindCause<SocketException>(e) is { SocketErrorCode: SocketError.AddressAlreadyInUse } cause)
        {
            throw new PortInUseException(config.GetString(HostPath), config.GetInt(PortPath), PortPath, cause);
        }
    }

    private static T? FindCause<T>(Exception? e)
        where T : Exception => e is null ? null : e as T ?? FindCause<T>(e.InnerException);

    private static Config WithoutPdRoles(Config config)
    {
        var roles = config.GetStringList(RolesPath);
        var kept = roles.Except([NodeRoles.Pd, Sites.PdRole(Sites.OfRoles(roles))]).Select(role => $"\"{role}\"");
        return ConfigurationFactory.ParseString($"{RolesPath} = [{string.Join(", ", kept)}]").WithFallback(config);
    }

    private static bool IsLikelyMember(JoinSettings join, string directory)
    {
        if (StoreEngines.PeekMetaMembership(directory) is not { } membership)
            return StoreEngines.PeekIdent(directory) is null && join.MayBootstrap;
        return MemberCache.Peek(directory) is not { } memberList
            || MemberTableRules.Find(memberList.Table, membership.MemberId) is not { Removed: true };
    }
}
