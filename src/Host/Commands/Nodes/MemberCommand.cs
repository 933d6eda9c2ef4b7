using System.CommandLine;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using Member = TiKvActors.Protocol.MetaMembersResponse.Types.Member;
using Role = TiKvActors.Protocol.MetaMembersResponse.Types.Role;

namespace TiKvActors.Host.Commands.Nodes;

/// <summary>
/// The commands <c>tkv ctl member …</c>, which manage the meta group members: the Raft group that stores PD's state.
/// </summary>
internal static class MemberCommand
{
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(250);

    private static readonly Option<bool> _noWait = new("--no-wait")
    {
        Description = "Return as soon as the change is recorded; the group completes it in the background",
    };

    public static Command Create(CommonOptions common) =>
        new("member", "Manage the members of the meta group, which stores PD's state\n\nExample: tkv ctl member list")
        {
            List(common),
            Add(common),
            Remove(common),
            Replace(common),
        };

    private static Command List(CommonOptions common)
    {
        var command = new Command(
            "list",
            "List the members, as seen by the group's leader\n\nExample: tkv ctl member list"
        );
        var all = new Option<bool>("--all") { Description = "Include removed members, whose ids cannot be used again" };
        command.Add(all);
        command.SetAction(
            async (parsed, cancellation) =>
            {
                await using var tikv = common.ForNodes(parsed);
                Print(common.Output(parsed), await tikv.Admin.Members.ListAsync(cancellation), parsed.GetValue(all));
                return ExitCode.Done;
            }
        );
        return command;
    }

    private static Command Add(CommonOptions common)
    {
        var id = Id("ID");
        var address = Address();
        var command = new Command(
            "add",
            "Add a member\n\n"
                + "Start its node before or after this command. "
                + "The node needs the role pd, which it has by default.\n\n"
                + "Example: tkv ctl member add 4 10.0.0.4:2551"
        )
        {
            id,
            address,
            _noWait,
        };
        command.SetAction(
            (parsed, cancellation) =>
            {
                var member = parsed.GetRequiredValue(id);
                var at = parsed.GetRequiredValue(address);
                return ChangeAsync(
                    common,
                    parsed,
                    client => client.Members.AddAsync(member, at, cancellation),
                    list => IsVoter(list, member),
                    member,
                    cancellation
                );
            }
        );
        return command;
    }

    private static Command Remove(CommonOptions common)
    {
        var id = Id("ID");
        var command = new Command(
            "remove",
            "Remove a member\n\n"
                + "The exit status is 3 if it does not exist.\n\n"
                + "Its id cannot be used again. Its node keeps running as a store.\n\n"
                + "Example: tkv ctl member remove 3"
        )
        {
            id,
            _noWait,
        };
        command.SetAction(
            (parsed, cancellation) =>
            {
                var member = parsed.GetRequiredValue(id);
                return ChangeAsync(
                    common,
                    parsed,
                    client => client.Members.RemoveAsync(member, cancellation),
                    list => IsGone(list, member),
                    member,
                    cancellation
                );
            }
        );
        return command;
    }

    private static Command Replace(CommonOptions common)
    {
        var old = Id("OLD");
        var id = Id("NEW");
        var address = Address();
        var command = new Command(
            "replace",
            "Replace a member, for example a dead one by a node at another address\n\n"
                + "The old member is removed once the new one has caught up.\n\n"
                + "Example: tkv ctl member replace 3 4 10.0.0.4:2551"
        )
        {
            old,
            id,
            address,
            _noWait,
        };
        command.SetAction(
            (parsed, cancellation) =>
            {
                var from = parsed.GetRequiredValue(old);
                var to = parsed.GetRequiredValue(id);
                var at = parsed.GetRequiredValue(address);
                return ChangeAsync(
                    common,
                    parsed,
                    client => client.Members.ReplaceAsync(from, to, at, cancellation),
                    list => IsVoter(list, to) && IsGone(list, from),
                    to,
                    cancellation
                );
            }
        );
        return command;
    }

    private static Argument<ulong> Id(string name) => new(name) { Description = "Id of a member, at least 1" };

    private static Argument<string> Address() =>
        new("HOST:PORT") { Description = "Address of the member's node for the actor protocol (default port: 2551)" };

    /// <param name="subject">The member whose progress is reported.</param>
    private static async Task<int> ChangeAsync(
        CommonOptions common,
        ParseResult parsed,
        Func<AdminApi, Task<IReadOnlyList<Member>>> change,
        Func<IReadOnlyList<Member>, bool> isDone,
        ulong subject,
        CancellationToken cancellation
    )
    {
        var output = common.Output(parsed);
        await using var tikv = common.ForNodes(parsed);
        try
        {
            var members = await change(tikv.Admin);
            var start = TimeProvider.System.GetTimestamp();
            var told = "";
            var problem = "";
            while (!parsed.GetValue(_noWait) && !isDone(members))
            {
                var progress = problem.Length > 0 ? problem : Progress(members, subject);
                if (progress != told)
                    output.Message(progress);
                told = progress;
                if (TimeProvider.System.GetElapsedTime(start) > common.Timeout(parsed))
                {
                    throw new CommandException(
                        ExitCode.Failed,
                        $"the change is recorded, but not complete; the group continues it in the background: {told}"
                    );
                }

                await Task.Delay(_pollInterval, cancellation);
                try
                {
                    members = await tikv.Admin.Members.ListAsync(cancellation);
                    problem = "";
                }
                catch (TikvException e)
                {
                    problem = $"the members cannot be listed: {e.Message}";
                }
            }

            Print(output, members, all: false);
            return ExitCode.Done;
        }
        catch (NoSuchMemberException e)
        {
            throw new CommandException(ExitCode.NotFound, e.Message);
        }
    }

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

    private static void Print(Output output, IReadOnlyList<Member> members, bool all)
    {
        var shown = members.Where(m => all || m.Role != Role.Removed).ToList();
        if (output.Json)
        {
            foreach (var member in shown)
                Json(output, member);
        }
        else
        {
            output.Table(
                ["member", "address", "role", "responds", "entries behind", "replaces"],
                shown.Select(m =>
                    new[]
                    {
                        $"{m.Id}",
                        m.Address,
                        RoleOf(m),
                        m.Responds ? "yes" : "no",
                        $"{m.Behind}",
                        m.Replaces == 0 ? "" : $"{m.Replaces}",
                    }
                )
            );
        }

        output.Flush();
    }

    private static void Json(Output output, Member member) =>
        output.JsonObject(json =>
        {
            json.WriteNumber("id", member.Id);
            json.WriteString("address", member.Address);
            json.WriteString("role", member.Role.ToString().ToLowerInvariant());
            json.WriteBoolean("leader", member.Leads);
            json.WriteBoolean("responds", member.Responds);
            json.WriteNumber("behind", member.Behind);
            json.WriteBoolean("leaving", member.Removed);
            json.WriteBoolean("known", member.Known);
            if (member.Replaces != 0)
                json.WriteNumber("replaces", member.Replaces);
        });

    private static string RoleOf(Member member) =>
        (
            member.Role switch
            {
                Role.Waiting => "not in the group yet",
                Role.Incoming => "voter (joining)",
                Role.Outgoing => "voter (leaving)",
                var role => role.ToString().ToLowerInvariant(),
            }
        )
        + (member.Leads ? ", leader" : "")
        + (member is { Removed: true, Role: not Role.Removed } ? ", leaving" : "");
}
