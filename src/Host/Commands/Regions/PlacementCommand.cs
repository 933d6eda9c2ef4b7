using System.CommandLine;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Host.Commands.Regions;

/// <summary>
/// The commands <c>tkv ctl placement …</c>, which show and change the rules for the replicas of key ranges.
/// </summary>
internal sealed class PlacementCommand(CommonOptions common, KeyNotation keys)
{
    public Command Create() =>
        new(
            "placement",
            "Set how many replicas a key range has, and on which stores\n\nExample: tkv ctl placement show"
        )
        {
            Show(),
            Set(),
            Remove(),
        };

    private Command Show()
    {
        var command = new Command(
            "show",
            "Show the placement rules, and the stores that they allow\n\nThey are in the order in which they apply.\n\n"
                + "Example: tkv ctl placement show"
        );
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var rules = await admin.Rules.ListAsync(cancellation);
            if (output.Json)
            {
                foreach (var rule in rules)
                    Json(output, rule, bytes => keys.Format(parsed, bytes));
                return;
            }

            output.Table(
                ["rule", "index", "keyspace", "start", "end", "replicas", "on stores with", "which are"],
                rules.Select(r =>
                    new[]
                    {
                        r.Status.Rule.Name,
                        Place(r.Status),
                        RegionPrinter.Keyspace(r.Range),
                        RegionPrinter.Boundary(r.Range.StartKey, "first", bytes => keys.Format(parsed, bytes)),
                        RegionPrinter.Boundary(r.Range.EndKey, "last", bytes => keys.Format(parsed, bytes)),
                        Replicas(r.Status),
                        r.Status.Stores.Length == 0 ? "-" : r.Status.Stores,
                        string.Join(", ", r.Status.StoreIds),
                    }
                )
            );
        });
    }

    private Command Set()
    {
        var id = new Argument<string>("RULE") { Description = "ID or GROUP/ID; a rule with the same name is replaced" };
        var start = new Option<string?>("--start")
        {
            Description = "First key of the range (default: all keys)",
            HelpName = "KEY",
        };
        var end = new Option<string?>("--end") { Description = "End of the range, exclusive", HelpName = "KEY" };
        var txn = new Option<bool>("--txn") { Description = "The range has transactional keys instead of raw keys" };
        var role = new Option<string>("--role")
        {
            Description = "Kind of the replicas; followers vote but should not lead, and learners only copy the data",
            DefaultValueFactory = _ => "voter",
        };
        role.AcceptOnlyFromAmong([.. PlacementRule.RoleNames]);
        var index = new Option<int>("--index")
        {
            Description = "Position of the rule in its group (default: 0)",
            HelpName = "N",
        };
        var overrides = new Option<bool>("--override")
        {
            Description = "Cancel the earlier rules of the group in this range",
        };
        var locations = new Option<string?>("--location-labels")
        {
            Description =
                "Labels by which these replicas should be far apart, the largest unit first (default: PD's setting)",
            HelpName = "KEY[,...]",
        };
        var isolation = new Option<string?>("--isolation-level")
        {
            Description = "Location label in which these replicas must differ",
            HelpName = "KEY",
        };
        var count = new Option<int?>("--count")
        {
            Description = "Number of these replicas (default: max-replicas voters, or 1 of any other role)",
            HelpName = "N",
        };
        count.Validators.Add(result =>
        {
            if (result.Given<int>() < 0)
                result.AddError("--count must be at least 0");
        });
        var constraints = new (Option<string[]> Option, LabelOperator Operator)[]
        {
            (
                Constraint("--in", "Only stores where the label has one of the values", "KEY=VALUE[,...]"),
                LabelOperator.In
            ),
            (
                Constraint("--not-in", "Only stores where the label has none of the values", "KEY=VALUE[,...]"),
                LabelOperator.NotIn
            ),
            (Constraint("--exists", "Only stores that have the label", "KEY"), LabelOperator.Exists),
            (Constraint("--not-exists", "Only stores that lack the label", "KEY"), LabelOperator.NotExists),
        };
        var command = new Command(
            "set",
            "Set how many replicas a key range has, and on which stores; PD moves them immediately\n\n"
                + "Of the rules without a group, the one with the narrowest range applies, "
                + "for voters and for learners separately.\n"
                + "Rules with a group add up, as in TiKV's PD. The default rule is in the group pd. "
                + "See also 'tkv ctl site'.\n\n"
                + "Example: tkv ctl placement set orders --start order: --end 'order;' --count 5\n"
                + "Example: tkv ctl placement set fast --start cart: --end 'cart;' --in disk=ssd\n"
                + "Example: tkv ctl placement set copy --role learner --in zone=z3\n"
                + "Example: tkv ctl placement set pd/far --role follower --count 2 --in zone=z3 --isolation-level host"
        )
        {
            id,
            start,
            end,
            txn,
            role,
            count,
            index,
            overrides,
            locations,
            isolation,
        };
        foreach (var (option, _) in constraints)
            command.Add(option);
        return common.WithAdmin(command, async (admin, parsed, _, cancellation) =>
        {
            var rule = new PlacementRule(PlacementRule.Named(parsed.GetRequiredValue(id)))
            {
                RoleName = parsed.GetRequiredValue(role),
                Index = parsed.GetValue(index),
                Override = parsed.GetValue(overrides),
                LocationLabels = { (parsed.GetValue(locations) ?? parsed.GetValue(isolation))?.Split(',') ?? [] },
                IsolationLevel = parsed.GetValue(isolation) ?? "",
            };
            if (parsed.GetValue(start) is not null || parsed.GetValue(end) is not null || parsed.GetValue(txn))
            {
                (rule.StartKey, rule.EndKey) = admin.Boundaries.RegionRangeOf(
                    KeyOf(start),
                    KeyOf(end),
                    parsed.GetValue(txn) ? KeyKind.Transactional : KeyKind.Raw
                );
            }

            if (parsed.GetValue(count) is { } wanted)
                rule.Count = (uint)wanted;
            rule.Constraints.AddRange(
                constraints.SelectMany(c => (parsed.GetValue(c.Option) ?? []).Select(text => Parse(text, c.Operator)))
            );
            await admin.Rules.ChangeAsync([new() { Rule = rule }], cancellation);

            ReadOnlyMemory<byte> KeyOf(Option<string?> option) =>
                parsed.GetValue(option) is { } text ? keys.Parse(parsed, option.Name, text) : default;
        });
    }

    private static Option<string[]> Constraint(string name, string description, string helpName)
    {
        var option = new Option<string[]>(name) { Description = description, HelpName = helpName };
        var hasValues = helpName.Contains('=', StringComparison.Ordinal);
        option.Validators.Add(result =>
        {
            foreach (
                var token in result.Tokens.Where(t => t.Value.Contains('=', StringComparison.Ordinal) != hasValues)
            )
                result.AddError($"{name} {token.Value}: it must have the form {helpName}");
        });
        return option;
    }

    private static LabelConstraint Parse(string text, LabelOperator how)
    {
        var parts = text.Split('=', 2);
        return new LabelConstraint
        {
            Key = parts[0],
            Operator = how,
            Values = { parts.Skip(1).SelectMany(p => p.Split(',')) },
        };
    }

    private Command Remove()
    {
        var id = new Argument<string>("RULE") { Description = "Id of the rule, as 'show' prints it" };
        var command = new Command("remove", "Remove a placement rule\n\nExample: tkv ctl placement remove orders")
        {
            id,
        };
        return common.WithAdmin(command, (admin, parsed, _, cancellation) =>
            admin.Rules.RemoveAsync(parsed.GetRequiredValue(id), cancellation)
        );
    }

    private static string Place(PlacementRuleStatus status) =>
        status switch
        {
            { IsOverridden: true } => $"{status.Rule.Index}, overridden",
            { Rule.Override: true } => $"{status.Rule.Index}, overrides",
            _ => $"{status.Rule.Index}",
        };

    private static string Replicas(PlacementRuleStatus status) =>
        Plurals.Count(status.Replicas, status.Rule.RoleName)
        + (status.Rule.IsolationLevel is { Length: > 0 } level ? $", one per {level}" : "");

    private static void Json(Output output, PlacementRuleInfo info, RegionPrinter.KeyFormat format) =>
        output.JsonObject(json =>
        {
            var status = info.Status;
            var rule = info.Status.Rule;
            json.WriteString("id", rule.Id);
            if (info.Range.Keyspace is { } keyspace)
            {
                json.WriteNumber("keyspace", keyspace.Id.Value);
                json.WriteString("keys", EnumNames.Of(keyspace.Keys));
            }

            json.WriteString("start", format(info.Range.StartKey));
            json.WriteString("end", format(info.Range.EndKey));
            json.WriteString("group", rule.Group);
            json.WriteNumber("index", rule.Index);
            json.WriteBoolean("override", rule.Override);
            json.WriteString("locationLabels", string.Join(',', rule.LocationLabels));
            json.WriteString("isolationLevel", rule.IsolationLevel);
            json.WriteString("role", rule.RoleName);
            json.WriteNumber("count", status.Replicas);
            json.WriteObjects("constraints", rule.Constraints, constraint =>
            {
                json.WriteString("key", constraint.Key);
                json.WriteString("op", EnumNames.Of(constraint.Operator));
                json.WriteArray("values", constraint.Values, json.WriteStringValue);
            });
            json.WriteArray("stores", status.StoreIds, json.WriteNumberValue);
        });
}
