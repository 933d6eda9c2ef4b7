using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Common;
using Member = TiKvActors.Protocol.MetaMembersResponse.Types.Member;
using Role = TiKvActors.Protocol.MetaMembersResponse.Types.Role;

namespace TiKvActors.Host.Commands.Common;

/// <summary>
/// Changes the meta group's members for a command, or follows PD's changes, and reports the progress.
/// </summary>
/// <param name="timeout">How long to wait for each step.</param>
internal sealed class PdMemberChanges(AdminApi admin, Output output, TimeSpan timeout, CancellationToken cancellation)
{
    private const string Incomplete = "the change is recorded, but not complete; it continues in the background";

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

    /// <summary>Waits until PD has made the changes that it wants.</summary>
    /// <exception cref="CommandException">PD needs an administrator, or more time.</exception>
    public Task AwaitPdAsync() =>
        PollAsync(async () => await ReadPdProgressAsync() is { Length: > 0 } progress ? progress : null);

    /// <summary>Waits until PD has removed a node's member.</summary>
    /// <inheritdoc cref="AwaitPdAsync"/>
    public Task AwaitRemovalAsync(string address) =>
        PollAsync(async () =>
        {
            var members = await admin.Members.ListAsync(cancellation);
            return members.Any(m => m.Address == address && m.Role != Role.Removed)
                ? await ReadPdProgressAsync()
                : null;
        });

    /// <returns>Empty if PD has nothing to do.</returns>
    private async Task<string> ReadPdProgressAsync()
    {
        var replication = await admin.Stores.GetReplicationAsync(cancellation);
        if (replication.AreMembersStuck)
            throw new CommandException(ExitCode.Failed, $"{Incomplete}: {replication.MembersProgress}");
        return replication.MembersProgress;
    }

    /// <param name="subject">The member whose progress is reported.</param>
    private async Task<IReadOnlyList<Member>> CompleteAsync(
        IReadOnlyList<Member> members,
        ulong subject,
        Func<IReadOnlyList<Member>, bool> isDone
    )
    {
        if (!Waits || isDone(members))
            return members;
        await PollAsync(async () =>
        {
            members = await admin.Members.ListAsync(cancellation);
            return isDone(members) ? null : Progress(members, subject);
        });
        output.Message($"PD has {Plurals.Count(members.Count(m => m.Role == Role.Voter), "voter")} now");
        return members;
    }

    /// <param name="check">Returns what is still awaited; null if nothing.</param>
    private async Task PollAsync(Func<Task<string?>> check)
    {
        var start = TimeProvider.System.GetTimestamp();
        var told = "";
        while (await TryCheckAsync() is { } progress)
        {
            if (progress != told && progress.Length > 0)
                output.Message(progress);
            told = progress;
            if (TimeProvider.System.GetElapsedTime(start) > timeout)
                throw new CommandException(ExitCode.Failed, $"{Incomplete}: {told}");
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
            { Removed: true } m => $"member {m.Id} is removed as soon as a majority of the other voters responds",
            { Role: Role.Voter } m => $"member {m.Id} is a voter; the member that it replaces is about to be removed",
            { } m => $"member {m.Id} is about to become a voter",
            null => "the group does not list the member yet",
        };
}
