using Akka.Configuration;
using TiKvActors.Actors;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Meta;
using TiKvActors.Protocol;
using TiKvActors.Regions.Membership;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Hosting.Nodes;

/// <summary>
/// Gives a node with the roles pd and store the role pd only if it is a member of the meta group. Akka counts that role
/// when it decides which side of a partition goes on. An actor system can't change its roles, so the first one starts
/// with the likely role, and asks for a restart if that is wrong.
/// </summary>
internal sealed class PdRole
{
    private const string RolesPath = "akka.cluster.roles";

    private readonly bool _isFlexible;
    private bool _isGiven;
    private bool _isRestart;

    /// <summary>Reads the data directory.</summary>
    /// <exception cref="Storage.CorruptionException">The directory is damaged.</exception>
    public PdRole(Config config)
    {
        var join = JoinConfig.Read(config);
        _isFlexible = join is { MayRunPd: true, HasStore: true };
        _isGiven = !_isFlexible || IsLikelyMember(join, config.GetString("tikv.data-directory"));
    }

    public static bool IsChangedBy(RestartReason reason) =>
        reason.Cause is RestartCause.BecomesPdNode or RestartCause.BecomesStore;

    public void NoteRestart(RestartReason reason)
    {
        _isRestart = true;
        if (IsChangedBy(reason))
            _isGiven = reason.Cause == RestartCause.BecomesPdNode;
    }

    /// <summary>Returns the plan of the node's next actor system.</summary>
    public NodePlan ApplyTo(NodePlan plan) =>
        plan with
        {
            Config = _isGiven ? plan.Config : WithoutPdRoles(plan.Config),
            Setups = [.. plan.Setups, new NodeOwnerSetup { ChangesPdRole = _isFlexible, IsRestart = _isRestart }],
        };

    private static Config WithoutPdRoles(Config config)
    {
        var roles = config.GetStringList(RolesPath);
        var kept = roles.Except([TikvRoles.Pd, Sites.PdRole(Sites.OfRoles(roles))]).Select(role => $"\"{role}\"");
        return ConfigurationFactory.ParseString($"{RolesPath} = [{string.Join(", ", kept)}]").WithFallback(config);
    }

    private static bool IsLikelyMember(JoinSettings join, string directory)
    {
        if (StoreEngines.PeekMetaMembership(directory) is not { } membership)
            return StoreEngines.PeekIdent(directory) is null && join.MayBootstrap;
        return MemberCache.Peek(directory) is not { } book
            || MemberTable.Find(book.Table, membership.MemberId) is not { Removed: true };
    }
}
