using System.CommandLine;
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
        return WithChange(common, command, (group, _, parsed, _) =>
            group.AddAsync(parsed.GetRequiredValue(id), parsed.GetRequiredValue(address))
        );
    }

    private static Command Remove(CommonOptions common)
    {
        var member = NodeReference.Argument("MEMBER", "The member");
        var command = new Command(
            "remove",
            "Remove a member\n\n"
                + "The exit status is 3 if it does not exist.\n\n"
                + "Its id cannot be used again. Its node keeps running as a store.\n"
                + "If PD needs a member in its place, it chooses another node.\n\n"
                + "Example: tkv ctl member remove 3"
        )
        {
            member,
            _noWait,
        };
        return WithChange(common, command, async (group, admin, parsed, cancellation) =>
            await group.RemoveAsync(await parsed.GetRequiredValue(member).FindMemberIdAsync(admin, cancellation))
        );
    }

    private static Command Replace(CommonOptions common)
    {
        var old = NodeReference.Argument("OLD", "The member to replace");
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
        return WithChange(common, command, async (group, admin, parsed, cancellation) =>
        {
            var oldId = await parsed.GetRequiredValue(old).FindMemberIdAsync(admin, cancellation);
            return await group.ReplaceAsync(oldId, parsed.GetRequiredValue(id), parsed.GetRequiredValue(address));
        });
    }

    private static Argument<ulong> Id(string name) =>
        new(name) { Description = "Unused id for the new member, at least 1" };

    private static Argument<string> Address() =>
        new("HOST:PORT") { Description = "Address of the member's node for the actor protocol (default port: 2551)" };

    private static Command WithChange(
        CommonOptions common,
        Command command,
        Func<PdMemberChanges, AdminApi, ParseResult, CancellationToken, Task<IReadOnlyList<Member>>> change
    ) => common.WithNodes(command, async (admin, parsed, output, cancellation) =>
        {
            var group = new PdMemberChanges(admin, output, common.Timeout(parsed), cancellation)
            {
                Waits = !parsed.GetValue(_noWait),
            };
            try
            {
                Print(output, await change(group, admin, parsed, cancellation), all: false);
                return ExitCode.Done;
            }
            catch (NoSuchMemberException e)
            {
                throw new CommandException(ExitCode.NotFound, e.Message);
            }
        });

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
            json.WriteBoolean("leaving", member.Removed || member.IsRetiring);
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
        + ((member.Removed || member.IsRetiring) && member.Role != Role.Removed ? ", leaving" : "");
}
