using System.Diagnostics;
using System.Net;
using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Configuration;
using Akka.Discovery;
using TiKvActors.Actors;
using TiKvActors.Actors.Meta;
using TiKvActors.Protocol;
using TiKvActors.Storage.Stores;
using Verdict = TiKvActors.Protocol.MetaMembersResponse.Types.Verdict;

namespace TiKvActors.Hosting.Nodes;

/// <summary>
/// Finds the cluster of a node that knows only addresses (<see cref="TikvNodeOptions.Join"/>), and gets it a place in
/// the meta group. The members and roles are part of an actor system's configuration, so the search has a system of its
/// own, on the node's port.
/// </summary>
internal sealed class ClusterSearch
{
    /// <summary>The actor by which new nodes recognize each other.</summary>
    private const string NewNodeName = "new-node";

    /// <summary>The name under which Akka.Discovery finds the port of the actor protocol.</summary>
    private const string PortName = "tikv";

    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan _retryInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan _reportInterval = TimeSpan.FromSeconds(5);

    private static readonly Config _withoutCluster = ConfigurationFactory.ParseString(
        "akka { actor.provider = remote, extensions = [], loglevel = WARNING }"
    );

    private readonly TikvNodeOptions _node;
    private readonly ActorSystem _system;
    private readonly string _self;
    private readonly bool _isNew;

    /// <summary>The id of the node's member, if the group has admitted one.</summary>
    private readonly ulong? _admitted;

    private string _obstacle = "";

    private ClusterSearch(TikvNodeOptions node, ActorSystem system, bool isNew, ulong? admitted)
    {
        _node = node;
        _system = system;
        _self = AddressOf(system.Settings.Config);
        _isNew = isNew;
        _admitted = admitted;
    }

    /// <summary>
    /// Returns the node's options with its members and roles. Waits without a time limit, unless the node already is a
    /// member of the meta group. Options that have neither <c>Join</c> nor <c>JoinService</c> stay as they are.
    /// </summary>
    /// <param name="report">Told every five seconds what the node waits for.</param>
    /// <exception cref="OperationCanceledException">The token was cancelled.</exception>
    /// <inheritdoc cref="TikvHost.StartAsync" path="/exception"/>
    public static async Task<TikvNodeOptions> CompleteAsync(
        TikvNodeOptions node,
        IEnumerable<Setup> setups,
        Action<string> report,
        CancellationToken cancellation
    )
    {
        if (!node.SearchesCluster)
            return node;
        var config = node.ToConfig();
        var directory = config.GetString("tikv.data-directory", "");
        var membership = directory.Length == 0 ? null : StoreEngines.PeekMetaMembership(directory);
        ulong? admitted = membership is { Added: true } or { First.Count: > 0 } ? membership.MemberId : null;
        if (admitted is { } id && (MemberCache.Peek(directory) ?? membership!.First) is { Count: > 0 } known)
            return WithMembers(node, AddressOf(config), known, id);

        var isNew = node.Roles.Contains(TikvRoles.Pd) && admitted is null && StoreEngines.PeekIdent(directory) is null;
        config = await NodeNames.WithAddressFamilyAsync(_withoutCluster.WithFallback(config)).ConfigureAwait(false);
        var system = TikvHost.CreateSystem(NodePlan.Of(config, setups));
        try
        {
            if (isNew)
                system.ActorOf(Props.Empty, NewNodeName);
            return await new ClusterSearch(node, system, isNew, admitted)
                .RunAsync(report, cancellation)
                .ConfigureAwait(false);
        }
        finally
        {
            await system.Terminate().ConfigureAwait(false);
        }
    }

    private static string AddressOf(Config config)
    {
        var tcp = config.GetConfig("akka.remote.dot-netty.tcp");
        var host = tcp.GetString("public-hostname", "") is { Length: > 0 } name ? name : tcp.GetString("hostname");
        return NetworkAddress.Join(host, tcp.GetInt("public-port", 0) is > 0 and var port ? port : tcp.GetInt("port"));
    }

    /// <param name="ownId">The id of the node's member; null for the one that the members have at its address.</param>
    private static TikvNodeOptions WithMembers(
        TikvNodeOptions node,
        string self,
        IEnumerable<MetaMember> members,
        ulong? ownId
    )
    {
        var listed = members.ToList();
        if (ownId is { } id)
        {
            listed.RemoveAll(member => member.Id == id || member.Address == self);
            listed.Add(new MetaMember { Id = id, Address = self });
        }

        var isSpare = node.Roles.Contains(TikvRoles.Store) && listed.All(member => member.Address != self);
        var newestAtEachAddress = listed.GroupBy(m => m.Address, (_, members) => members.MaxBy(m => m.Id)!);
        return node with
        {
            Members = [.. newestAtEachAddress.OrderBy(m => m.Id).Select(m => $"{m.Id}@{m.Address}")],
            Roles = isSpare ? [TikvRoles.Store] : node.Roles,
        };
    }

    private async Task<TikvNodeOptions> RunAsync(Action<string> report, CancellationToken cancellation)
    {
        var reported = Stopwatch.StartNew();
        while (true)
        {
            if (await TryAsync().WaitAsync(cancellation).ConfigureAwait(false) is { } completed)
                return completed;
            if (reported.Elapsed >= _reportInterval)
            {
                report($"looking for the cluster: {_obstacle}");
                reported.Restart();
            }

            await Task.Delay(_retryInterval, cancellation).ConfigureAwait(false);
        }
    }

    /// <returns>Null if the node has to try again.</returns>
    private async Task<TikvNodeOptions?> TryAsync()
    {
        if (await FindAddressesAsync().ConfigureAwait(false) is not { } addresses)
            return null;
        var contacts = new Dictionary<string, Contact>();
        await foreach (var probe in Task.WhenEach(addresses.Distinct().Select(ProbeAsync)).ConfigureAwait(false))
        {
            var (address, contact) = await probe.ConfigureAwait(false);
            contacts[address] = contact;
            if (
                contact == Contact.Other
                && await AskAsync(address, new() { List = new() }).ConfigureAwait(false)
                    is { Verdict: Verdict.Accepted } group
            )
                return await JoinAsync(address, group).ConfigureAwait(false);
        }

        var needed = _node.GivenInitialStores ?? (_node.JoinService is null ? contacts.Count : null);
        if (JoinPlan.WhyNotFound(_self, contacts, needed) is not { } why)
            return _node with { Members = [$"1@{_self}"], InitialStores = _node.InitialStoresOf(contacts.Count) };
        _obstacle = why;
        return null;
    }

    /// <returns>Null if Akka.Discovery has failed.</returns>
    private async Task<IEnumerable<string>?> FindAddressesAsync()
    {
        if (_node.JoinService is not { } service)
            return _node.Join.Select(NetworkAddress.Normalize);
        var discovery = Discovery.Get(_system).Default;
        try
        {
            var found = await discovery.Lookup(new Lookup(service, PortName, "tcp"), _timeout).ConfigureAwait(false);
            // Other nodes are probably named like this one: by an IP address, or else by a host name.
            var usesIp = IPAddress.TryParse(_node.Host, out _);
            return found.Addresses.Select(target =>
                NetworkAddress.Join(
                    usesIp ? target.Address?.ToString() ?? target.Host : target.Host,
                    target.Port ?? _node.Port
                )
            );
        }
        catch (Exception e)
        {
            // Each method of discovery has exceptions of its own. The user sees them as the reason for the wait.
            _obstacle = $"the discovery of {service} has failed: {e.Message}";
            return null;
        }
    }

    private async Task<(string Address, Contact Contact)> ProbeAsync(string address)
    {
        if (address == _self)
            return (address, _isNew ? Contact.New : Contact.Silent);
        try
        {
            var identity = await _system
                .ActorSelection($"{NodePaths.Root(_system, address)}/user/{NewNodeName}")
                .Ask<ActorIdentity>(new Identify(null), _timeout)
                .ConfigureAwait(false);
            return (address, identity.Subject is null ? Contact.Other : Contact.New);
        }
        catch (AskTimeoutException)
        {
            return (address, Contact.Silent);
        }
    }

    private async Task<TikvNodeOptions?> JoinAsync(string address, MetaMembersResponse group)
    {
        if (_admitted is not null || !_node.Roles.Contains(TikvRoles.Pd))
            return WithMembers(_node, _self, JoinPlan.MembersOf(group), _admitted);
        var join = new MetaMembersRequest.Types.Join
        {
            Address = _self,
            LostId = JoinPlan.LostMember(_self, group),
            MaxMembers = (uint)_system.Settings.Config.GetInt("tikv.pd.max-replicas"),
        };
        var answer = await AskAsync(address, new() { Join = join }).ConfigureAwait(false);
        if (answer is { Verdict: Verdict.Accepted })
            return WithMembers(_node, _self, JoinPlan.MembersOf(answer), ownId: null);
        _obstacle = $"the meta group has not added this node: {answer?.Why ?? $"{address} did not answer"}";
        return null;
    }

    /// <returns>Null if the node doesn't answer in time.</returns>
    private async Task<MetaMembersResponse?> AskAsync(string address, MetaMembersRequest request)
    {
        try
        {
            return await _system
                .ActorSelection(NodePaths.UserActor(_system, address, NodePaths.MembersName))
                .Ask<MetaMembersResponse>(request, _timeout)
                .ConfigureAwait(false);
        }
        catch (AskTimeoutException)
        {
            return null;
        }
    }
}
