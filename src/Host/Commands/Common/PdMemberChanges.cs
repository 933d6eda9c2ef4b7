using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Cluster.Membership;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Common;
using Member = TiKvActors.Protocol.MetaMembersResponse.Types.Member;
using Role = TiKvActors.Protocol.MetaMembersResponse.Types.Role;

namespace TiKvActors.Host.Commands.Common;

/// <summary>Changes the members of the meta group for a command, and reports the progress.</summary>
/// <param name="timeout">How long to wait for each step.</param>
internal sealed class PdMemberChanges(AdminApi admin, Output output, TimeSpan timeout, CancellationToken cancellation)
{
    private const string NoNode = "no other healthy node may run PD. Add a node (with the default roles)";

    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(250);

    /// <summary>False to return as soon as a change is recorded.</summary>
    public bool Waits { get; init; } = true;

    public async Task<IReadOnlyList<Member>> AddAsync(ulong id, string address)
    {
        var members = await admin.Members.AddAsync(id, address, cancellation);
        return await CompleteAsync(members, id, list => IsVoter(list, id));
    }

    public async Task<IReadOnlyList<Member>> RemoveAsync(ulong id)
    {
        var members = await admin.Members.RemoveAsync(id, cancellation);
        output.Message($"removing {Describe(members, id)} from PD");
        return await CompleteAsync(members, id, list => IsGone(list, id));
    }

    public async Task<IReadOnlyList<Member>> ReplaceAsync(ulong oldId, ulong newId, string address)
    {
        var members = await admin.Members.ReplaceAsync(oldId, newId, address, cancellation);
        output.Message($"replacing {Describe(members, oldId)} of PD by {Describe(members, newId)}");
        return await CompleteAsync(members, newId, list => IsVoter(list, newId) && IsGone(list, oldId));
    }

    /// <summary>
    /// Adds members until PD survives as many failures as the regions do. Warns if nodes are lacking.
    /// </summary>
    public async Task GrowAsync()
    {
        var needed = await CountNeededAsync();
        var members = await admin.Members.ListAsync(cancellation);
        // An interrupted command may have left an addition unfinished.
        foreach (var added in members.Where(m => m is { Removed: false, Role: Role.Waiting }))
            await CompleteAsync(members, added.Id, list => IsVoter(list, added.Id));
        for (var count = PdMemberPlanner.Staying(members).Count; count < needed; count++)
        {
            if (await ChooseNodeAsync(members) is not { } node)
            {
                output.Alert(
                    $"warning: PD has {Plurals.Count(count, "member")}, and needs {needed} to survive as many "
                        + $"failures as the regions, but {NoNode}, and repeat this command"
                );
                return;
            }

            await WaitUntilSafeToRestartAsync(node);
            output.Message($"adding {node} to PD, which needs {needed} members");
            members = await AddAsync(members.Max(m => m.Id) + 1, node);
        }
    }

    /// <summary>Decides whether a node's member is removed or replaced. Changes nothing yet.</summary>
    /// <returns>The change; null if the node has no member.</returns>
    /// <exception cref="CommandException">PD needs the member, and no node can replace it.</exception>
    public async Task<Func<Task>?> PlanRemovalAsync(string address)
    {
        var members = await admin.Members.ListAsync(cancellation);
        if (members.FirstOrDefault(m => m.Address == address && m.Role != Role.Removed) is not { } member)
            return null;
        if (members.FirstOrDefault(m => m.Replaces == member.Id && !m.Removed) is { } successor)
            return () => ReplaceAsync(member.Id, successor.Id, successor.Address);

        var needed = await CountNeededAsync();
        var isNeeded = !member.Removed && PdMemberPlanner.Staying(members).Count <= needed;
        if (isNeeded && await ChooseNodeAsync(members, address) is { } node)
        {
            return async () =>
            {
                await WaitUntilSafeToRestartAsync(node);
                await ReplaceAsync(member.Id, members.Max(m => m.Id) + 1, node);
            };
        }

        // A dead member doesn't help PD to survive anything.
        if (!isNeeded || !member.Responds)
            return () => RemoveAsync(member.Id);
        throw new CommandException(
            ExitCode.Failed,
            $"{address} was not removed: PD needs {Plurals.Count(needed, "member")}, and {NoNode}, or lower max-replicas"
        );
    }

    private async Task<int> CountNeededAsync() =>
        PdMemberPlanner.NeededFor((await admin.Stores.GetReplicationAsync(cancellation)).Replicas);

    private async Task<string?> ChooseNodeAsync(IReadOnlyList<Member> members, string? leaving = null)
    {
        var report = await admin.Monitoring.GetReportAsync(cancellationToken: cancellation);
        return PdMemberPlanner.ChooseNode(report, members, leaving);
    }

    /// <summary>A node restarts its actor system when it becomes a member.</summary>
    private Task WaitUntilSafeToRestartAsync(string node) =>
        PollAsync("PD's members have yet to change; repeat this command later", async () =>
        {
            var reasons = await admin.Nodes.CheckSafeToStopAsync(node, cancellation);
            return reasons.Count == 0 ? null : $"{node} cannot restart as a PD node yet: {string.Join("; ", reasons)}";
        });

    /// <param name="subject">The member whose progress is reported.</param>
    private async Task<IReadOnlyList<Member>> CompleteAsync(
        IReadOnlyList<Member> members,
        ulong subject,
        Func<IReadOnlyList<Member>, bool> isDone
    )
    {
        if (!Waits || isDone(members))
            return members;
        await PollAsync(
            "the change is recorded, but not complete; the group continues it in the background",
            async () =>
            {
                members = await admin.Members.ListAsync(cancellation);
                return isDone(members) ? null : Progress(members, subject);
            }
        );
        output.Message($"PD has {Plurals.Count(members.Count(m => m.Role == Role.Voter), "voter")} now");
        return members;
    }

    /// <param name="check">Returns what is still awaited; null if nothing.</param>
    private async Task PollAsync(string timeoutError, Func<Task<string?>> check)
    {
        var start = TimeProvider.System.GetTimestamp();
        var told = "";
        while (await TryCheckAsync() is { } progress)
        {
            if (progress != told)
                output.Message(progress);
            told = progress;
            if (TimeProvider.System.GetElapsedTime(start) > timeout)
                throw new CommandException(ExitCode.Failed, $"{timeoutError}: {told}");
            await Task.Delay(_pollInterval, cancellation);
        }

        async Task<string?> TryCheckAsync()
        {
            try
            {
                return await check();
            }
            catch (TikvException e)
            {
                return e.Message;
            }
        }
    }

    private static string Describe(IReadOnlyList<Member> members, ulong id) =>
        $"member {id} ({members.Single(m => m.Id == id).Address})";

    private static bool IsVoter(IReadOnlyList<Member> members, ulong id) =>
        members.Any(m => m.Id == id && m is { Role: Role.Voter });

    private static bool IsGone(IReadOnlyList<Member> members, ulong id) =>
        members.Any(m => m.Id == id && m is { Role: Role.Removed });

    private static string Progress(IReadOnlyList<Member> members, ulong subject) =>
        members.FirstOrDefault(m => m.Id == subject) switch
        {
            { Known: false } m =>
                $"member {m.Id} waits until the node at {m.Address} takes it, which needs the role pd",
            { Role: Role.Waiting } m => $"member {m.Id} is about to become a learner",
            { Role: Role.Learner, Removed: false, Responds: false } m =>
                $"member {m.Id} is a learner and does not respond",
            { Role: Role.Learner, Removed: false } m => $"member {m.Id} is a learner and is catching up",
            { Removed: true } m => $"member {m.Id} is about to be removed",
            { Role: Role.Voter } m => $"member {m.Id} is a voter; the member that it replaces is about to be removed",
            { } m => $"member {m.Id} is about to become a voter",
            null => "the group does not list the member yet",
        };
}
