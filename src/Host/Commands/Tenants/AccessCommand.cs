using System.CommandLine;
using System.Globalization;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Host.Commands.Tenants;

/// <summary>The commands <c>tkv ctl user …</c>, <c>tkv ctl access …</c> and <c>tkv ctl keyspace limit</c>.</summary>
internal sealed class AccessCommand(CommonOptions common)
{
    private const string Unlimited = "unlimited";

    private readonly Argument<string> _user = new("USER") { Description = "Common name of the user's certificate" };

    public Command CreateUser() =>
        new("user", "Manage the grants of users\n\nExample: tkv ctl user list")
        {
            WithAction(
                new Command("list", "List the grants of all users\n\nExample: tkv ctl user list"),
                async (tikv, _, output, cancellation) =>
                    PrintGrants(output, await tikv.Admin.Access.GetAsync(cancellation))
            ),
            GrantCommand("grant", "Give a user a grant", async (access, grant, output, cancellation) =>
                Warn(output, await access.GrantAsync(grant, cancellation))
            ),
            GrantCommand(
                "revoke",
                "Revoke a grant, also for open connections",
                async (access, grant, _, cancellation) =>
                    RequireConfirmed(await access.RevokeAsync(grant, cancellation))
            ),
            WithAction(
                new Command("remove", "Revoke all grants of a user\n\nExample: tkv ctl user remove shop-app") { _user },
                async (tikv, parsed, output, cancellation) =>
                {
                    RequireConfirmed(
                        await tikv.Admin.Access.RemoveUserAsync(parsed.GetRequiredValue(_user), cancellation)
                    );
                    output.Message($"user {parsed.GetValue(_user)} has no grants any more");
                }
            ),
        };

    public Command CreateAccess() =>
        new("access", "Turn access control on or off\n\nExample: tkv ctl access show")
        {
            WithAction(
                new Command("show", "Show whether access control is on\n\nExample: tkv ctl access show"),
                async (tikv, _, output, cancellation) =>
                    PrintState(output, (await tikv.Admin.Access.GetAsync(cancellation)).IsEnabled)
            ),
            SwitchCommand(
                "enable",
                "Let users do only what their grants allow\n\nThis needs TLS, and the grant admin for yourself.",
                isEnabled: true
            ),
            SwitchCommand(
                "disable",
                "Let every trusted certificate do everything, and keep the grants",
                isEnabled: false
            ),
        };

    public Command CreateLimit()
    {
        var name = new Argument<string?>("NAME")
        {
            Description = "Name of the keyspace (default: list all limits)",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var requests = new Option<string?>("--requests")
        {
            Description = $"Requests that each store admits per second, or '{Unlimited}'",
            HelpName = "N",
        };
        var size = new Option<string?>("--size")
        {
            Description = $"Size from which the keyspace accepts no more data, such as 10GiB, or '{Unlimited}'",
            HelpName = "SIZE",
        };
        var command = new Command(
            "limit",
            "Show or change the limits of keyspaces\n\n"
                + "Example: tkv ctl keyspace limit shop --requests 5000 --size 10GiB"
        )
        {
            name,
            requests,
            size,
        };
        return WithAction(command, async (tikv, parsed, output, cancellation) =>
        {
            var keyspace = parsed.GetValue(name);
            var rate = ReadRate(parsed.GetValue(requests));
            var bytes = ReadSize(parsed.GetValue(size));
            if (rate is not null || bytes is not null)
            {
                var named = keyspace
                    ?? throw new CommandException(ExitCode.BadUsage, "give the name of the keyspace to limit");
                Warn(output, await tikv.Admin.Access.SetLimitsAsync(named, rate, bytes, cancellation));
            }

            var all = (await tikv.Admin.Access.GetAsync(cancellation)).Limits;
            var limits = all.Where(limit => keyspace is null || limit.Keyspace == keyspace).ToList();
            if (limits.Count > 0)
                PrintLimits(output, limits);
            else if (keyspace is not null && await tikv.Admin.Keyspaces.GetAsync(keyspace, cancellation) is null)
                throw new CommandException(ExitCode.NotFound, $"no such keyspace: {keyspace}");
            else
                output.Message(keyspace is null ? "no keyspace has a limit" : $"keyspace {keyspace} has no limit");
        });
    }

    private Command GrantCommand(
        string verb,
        string description,
        Func<AccessApi, UserGrant, Output, CancellationToken, Task> make
    )
    {
        var privilege = new Argument<string>("GRANT")
        {
            Description =
                "read, or write (which includes read), on a keyspace; monitor, to see the cluster's state; "
                + "admin, for everything",
        };
        privilege.AcceptOnlyFromAmong([.. Enum.GetValues<Privilege>().Select(NameOf)]);
        var keyspace = new Argument<string?>("KEYSPACE")
        {
            Description = "Name of the keyspace, for read and write",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var command = new Command(verb, $"{description}\n\nExample: tkv ctl user {verb} shop-app write shop")
        {
            _user,
            privilege,
            keyspace,
        };
        return WithAction(command, async (tikv, parsed, output, cancellation) =>
        {
            var grant = new UserGrant(
                parsed.GetRequiredValue(_user),
                Enum.Parse<Privilege>(parsed.GetRequiredValue(privilege), ignoreCase: true),
                parsed.GetValue(keyspace)
            );
            await make(tikv.Admin.Access, grant, output, cancellation);
            var now = await tikv.Admin.Access.GetAsync(cancellation);
            PrintGrants(
                output,
                now with
                {
                    Grants = [.. now.Grants.Where(held => held.User == grant.User)],
                },
                $"user {grant.User} has"
            );
        });
    }

    private Command SwitchCommand(string verb, string description, bool isEnabled) =>
        WithAction(
            new Command(verb, $"{description}\n\nExample: tkv ctl access {verb}"),
            async (tikv, _, output, cancellation) =>
            {
                var unconfirmed = await tikv.Admin.Access.SetEnabledAsync(isEnabled, cancellation);
                // A busy node can miss the one second that it has to confirm a change.
                if (unconfirmed.Count > 0)
                    unconfirmed = await tikv.Admin.Access.SetEnabledAsync(isEnabled, cancellation);
                if (isEnabled)
                    RequireConfirmed(unconfirmed);
                else
                    Warn(output, unconfirmed);
                PrintState(output, isEnabled);
            }
        );

    private Command WithAction(Command command, ClientAction<TikvClient> run)
    {
        // The parser mistakes an unknown option for the next argument, which would then name a user or a keyspace.
        command.Validators.Add(result =>
        {
            if (
                result.Tokens.FirstOrDefault(token => token.Value.StartsWith("--", StringComparison.Ordinal)) is
                { } unknown
            )
                result.AddError($"unknown option {unknown.Value}");
        });
        return common.WithClient(command, run);
    }

    private static int? ReadRate(string? text) =>
        text switch
        {
            null => null,
            Unlimited => 0,
            _ when int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var rate) && rate > 0 =>
                rate,
            _ => throw new CommandException(
                ExitCode.BadUsage,
                $"--requests {text}: must be '{Unlimited}', or a whole number of at least 1"
            ),
        };

    private static long? ReadSize(string? text) =>
        text switch
        {
            null => null,
            Unlimited => 0,
            _ when Sizes.TryParse(text) is { } bytes && bytes >= 1 << 20 => bytes,
            _ => throw new CommandException(
                ExitCode.BadUsage,
                $"--size {text}: must be '{Unlimited}', or 1MiB or more, such as 10GiB"
            ),
        };

    private static string NameOf(Privilege privilege) => privilege.ToString().ToLowerInvariant();

    /// <summary>Fails a change that takes access away, unless all nodes have confirmed it.</summary>
    private static void RequireConfirmed(IReadOnlyList<string> unconfirmed)
    {
        if (unconfirmed.Count > 0)
            throw new CommandException(
                ExitCode.Failed,
                $"the change is recorded, but there is no response from {string.Join(", ", unconfirmed)}. "
                    + "A node that still runs may allow the former access until it reaches PD"
            );
    }

    private static void Warn(Output output, IReadOnlyList<string> unconfirmed)
    {
        if (unconfirmed.Count > 0)
            output.Alert(
                $"warning: no response from {string.Join(", ", unconfirmed)}. A node gets the change when it reaches PD"
            );
    }

    private static void PrintState(Output output, bool isEnabled)
    {
        if (!output.Json)
        {
            output.Line($"access control is {(isEnabled ? "on" : "off")}");
            return;
        }

        output.JsonObject(json => json.WriteBoolean("enabled", isEnabled));
    }

    private static void PrintGrants(Output output, AccessInfo access, string subject = "there are")
    {
        if (access.Grants.Count == 0)
            output.Message($"{subject} no grants");
        else if (!output.Json)
            output.Table(
                ["user", "grant", "keyspace"],
                access.Grants.Select(g => new[] { g.User, NameOf(g.Privilege), g.Keyspace ?? "-" })
            );
        foreach (var grant in output.Json ? access.Grants : [])
        {
            output.JsonObject(json =>
            {
                json.WriteString("user", grant.User);
                json.WriteString("grant", NameOf(grant.Privilege));
                json.WriteString("keyspace", grant.Keyspace);
            });
        }

        if (!access.IsEnabled)
            output.Message("access control is off, so grants are not checked: tkv ctl access enable");
    }

    private static void PrintLimits(Output output, List<KeyspaceLimits> limits)
    {
        if (!output.Json)
        {
            output.Table(
                ["keyspace", "requests/s on each store", "size limit", "size"],
                limits.Select(limit =>
                    new[]
                    {
                        limit.Keyspace,
                        limit.RequestsPerSecond?.ToString(CultureInfo.InvariantCulture) ?? Unlimited,
                        limit.MaxBytes is { } max ? Sizes.Text(max) : Unlimited,
                        Sizes.Text(limit.Bytes) + (limit.Bytes >= limit.MaxBytes ? " (full)" : ""),
                    }
                )
            );
            return;
        }

        limits.ForEach(limit =>
            output.JsonObject(json =>
            {
                json.WriteString("keyspace", limit.Keyspace);
                if (limit.RequestsPerSecond is { } rate)
                    json.WriteNumber("requestsPerSecond", rate);
                if (limit.MaxBytes is { } max)
                    json.WriteNumber("maxBytes", max);
                json.WriteNumber("bytes", limit.Bytes);
            })
        );
    }
}
