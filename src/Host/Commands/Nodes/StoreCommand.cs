using System.CommandLine;
using System.Globalization;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Host.Commands.Nodes;

/// <summary>
/// The commands <c>tkv ctl store …</c>, which show the stores as PD sees them, remove stores, and change how much data
/// and load they get.
/// </summary>
internal static class StoreCommand
{
    public static Command Create(CommonOptions common) =>
        new(
            "store",
            "Inspect and remove stores; set their weights, limits and labels\n\n" + "Example: tkv ctl store list"
        )
        {
            List(common),
            Show(common),
            Remove(common),
            CancelRemove(common),
            Weight(common),
            Limit(common),
            Label(common),
        };

    private static Command List(CommonOptions common)
    {
        var command = new Command(
            "list",
            "List all stores, including removed ones, and warn if data has too few replicas\n\n"
                + "Example: tkv ctl store list"
        );
        return common.WithAdmin(command, async (admin, _, output, cancellation) =>
        {
            var stores = await admin.Stores.ListStatusAsync(cancellation);
            if (output.Json)
                foreach (var store in stores)
                    Json(output, store);
            else
                Table(output, stores);
            foreach (var warning in (await admin.Stores.GetReplicationAsync(cancellation)).Warnings)
                output.Alert($"warning: {warning}");
        });
    }

    private static Command Show(CommonOptions common)
    {
        var id = Id();
        var command = new Command(
            "show",
            "Show one store, its weights and limit, and what its removal waits for\n\n"
                + "The exit status is 3 if it does not exist.\n\n"
                + "Example: tkv ctl store show 4"
        )
        {
            id,
        };
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var store = await parsed.GetRequiredValue(id).FindStoreAsync(admin, cancellation);
            var policy = await PolicyAsync(admin, store.Store.Id, cancellation);
            if (output.Json)
                Json(output, store, policy);
            else
                Details(output, store, policy);
        });
    }

    private static Command Remove(CommonOptions common)
    {
        var id = Id();
        var force = Force();
        var command = new Command(
            "remove",
            "Move all data off a store, dead or alive, and remove it from the cluster\n\n"
                + "The exit status is 3 if it does not exist.\n\n"
                + "'show' reports the progress. The store's data directory cannot be used again.\n"
                + "If its node is a PD node, PD replaces or removes that member, too.\n\n"
                + "Example: tkv ctl store remove 4"
        )
        {
            id,
            force,
        };
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var store = await parsed.GetRequiredValue(id).FindStoreAsync(admin, cancellation);
            await RemoveAsync(admin, store, parsed.GetValue(force), output, cancellation);
        });
    }

    public static Option<bool> Force() =>
        new("--force")
        {
            Description =
                "Declare the store permanently destroyed, so that a new store can use its address immediately; "
                + "refused while the store is alive",
        };

    public static async Task RemoveAsync(
        AdminApi admin,
        StoreStatus store,
        bool isDestroyed,
        Output output,
        CancellationToken cancellation
    )
    {
        await admin.Stores.RemoveAsync(store.Store.Id, isDestroyed, cancellation);
        output.Message(
            $"{NodeReference.Describe(store)} is being removed; 'tkv ctl store show {store.Store.Id}' shows the progress"
        );
    }

    private static Command CancelRemove(CommonOptions common)
    {
        var id = Id();
        var command = new Command(
            "cancel-remove",
            "Cancel the removal of a store\n\n"
                + "The exit status is 3 if it does not exist.\n\n"
                + "PD then balances the stores again, so the store gets its share of the data.\n\n"
                + "Example: tkv ctl store cancel-remove 4"
        )
        {
            id,
        };
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var store = await parsed.GetRequiredValue(id).FindStoreAsync(admin, cancellation);
            await admin.Stores.CancelRemovalAsync(store.Store.Id, cancellation);
        });
    }

    private static Command Weight(CommonOptions common)
    {
        var leaders = Share("LEADERS", "leaders");
        var regions = Share("REGIONS", "regions");
        return Change(
            common,
            "weight",
            "Set how many leaders and regions a store gets\n\n"
                + "Weights are relative to other stores: 1 is normal, 0 means none.",
            "4 1 0.5",
            [leaders, regions],
            parsed =>
                [
                    ("leader-weight", parsed.GetRequiredValue(leaders)),
                    ("region-weight", parsed.GetRequiredValue(regions)),
                ]
        );

        // PD takes one weight at a time, so both are checked first: an invalid second one must not leave the first one
        // changed.
        static Argument<string> Share(string name, string what)
        {
            var share = new Argument<string>(name) { Description = $"Share of {what}, for example 0.5" };
            share.Validators.Add(result =>
            {
                var text = result.Tokens[0].Value;
                if (
                    !double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out var weight)
                    || !double.IsFinite(weight)
                    || weight < 0
                )
                    result.AddError($"{name} {text}: must be a number, at least 0");
            });
            return share;
        }
    }

    private static Command Limit(CommonOptions common)
    {
        var limit = new Argument<string>("REPLICAS") { Description = "Number of replicas per minute" };
        return Change(common, "limit", "Set how many replicas a store may get per minute", "4 15", [limit], parsed =>
            [("limit", parsed.GetRequiredValue(limit))]
        );
    }

    private static Command Label(CommonOptions common)
    {
        var labels = new Argument<string[]>("KEY=VALUE")
        {
            Description = "Label, for example zone=eu-1; an empty value restores the store's configured one",
            Arity = ArgumentArity.OneOrMore,
        };
        labels.Validators.Add(result =>
        {
            foreach (var token in result.Tokens.Where(t => t.Value.IndexOf('=', StringComparison.Ordinal) < 1))
                result.AddError($"{token.Value}: a label has the form KEY=VALUE");
        });
        return Change(
            common,
            "label",
            "Set where a store is, so that PD puts replicas in different places",
            "4 zone=eu-1 host=a",
            [labels],
            parsed => parsed.GetRequiredValue(labels).Select(l => l.Split('=', 2)).Select(l => ($"label.{l[0]}", l[1]))
        );
    }

    private static Command Change(
        CommonOptions common,
        string verb,
        string description,
        string example,
        IReadOnlyList<Argument> arguments,
        Func<ParseResult, IEnumerable<(string Name, string Value)>> settings
    )
    {
        var id = Id();
        var command = new Command(verb, $"{description}\n\nExample: tkv ctl store {verb} {example}") { id };
        foreach (var argument in arguments)
            command.Add(argument);
        return common.WithAdmin(command, async (admin, parsed, _, cancellation) =>
        {
            var store = await parsed.GetRequiredValue(id).FindStoreAsync(admin, cancellation);
            foreach (var (name, value) in settings(parsed))
                await admin.Scheduling.ChangeSettingAsync(name, value, store.Store.Id, cancellation);
        });
    }

    private static Argument<NodeReference> Id() => NodeReference.Argument("STORE", "The store");

    /// <summary>The values that <c>weight</c> and <c>limit</c> set.</summary>
    private sealed record Policy(double LeaderWeight, double RegionWeight, double Limit);

    private static async Task<Policy> PolicyAsync(AdminApi admin, ulong storeId, CancellationToken cancellation)
    {
        var own = await admin.Scheduling.GetSettingsAsync(storeId, cancellation);
        var limit = Find(own, "limit") ?? Find(await admin.Scheduling.GetSettingsAsync(0, cancellation), "store-limit");
        return new Policy(Find(own, "leader-weight")!.Value, Find(own, "region-weight")!.Value, limit!.Value);

        static double? Find(IEnumerable<PdSetting> settings, string name) =>
            settings.Single(s => s.Name == name).Value is { Length: > 0 } text
                ? double.Parse(text, CultureInfo.InvariantCulture)
                : null;
    }

    private static void Table(Output output, IEnumerable<StoreStatus> stores) =>
        output.Table(
            ["store", "address", "state", "last heartbeat", "regions", "leaders", "size", "labels"],
            stores.Select(s =>
                new[]
                {
                    $"{s.Store.Id}",
                    s.Store.Address,
                    State(s),
                    SinceLastHeartbeat(s),
                    $"{s.Regions}",
                    $"{s.Leaders}",
                    Sizes.Text(s.RegionsSize),
                    Labels(s),
                }
            )
        );

    private static void Details(Output output, StoreStatus store, Policy policy)
    {
        output.Line($"store     {store.Store.Id}");
        output.Line($"address   {store.Store.Address}");
        output.Line($"clients   {(store.Store.ClientAddress.Length > 0 ? store.Store.ClientAddress : "-")}");
        output.Line($"state     {State(store)}");
        output.Line($"heartbeat {SinceLastHeartbeat(store)}");
        output.Line($"regions   {store.Regions}, leader of {store.Leaders}");
        output.Line($"labels    {Labels(store)}");
        output.Line($"size      {Sizes.Text(store.RegionsSize)}");
        output.Line(
            string.Create(
                CultureInfo.InvariantCulture,
                $"scores    {store.LeaderScore:0.##} for leaders, {store.RegionScore:0.##} for regions"
            )
        );
        output.Line(
            string.Create(
                CultureInfo.InvariantCulture,
                $"weights   {policy.LeaderWeight} for leaders, {policy.RegionWeight} for regions"
            )
        );
        output.Line(string.Create(CultureInfo.InvariantCulture, $"limit     {policy.Limit} new replicas per minute"));
        if (store.Condition == StoreCondition.Removing && store.RemainingMillis > 0)
            output.Line($"removed   in about {Duration(TimeSpan.FromMilliseconds(store.RemainingMillis))}");
        if (store.Damage.Length > 0)
            output.Line($"damage    the store must be replaced: {store.Damage}");
        if (store.WaitsFor.Length > 0)
            output.Line($"waits     {store.WaitsFor}");
    }

    private static void Json(Output output, StoreStatus store, Policy? policy = null) =>
        output.JsonObject(json =>
        {
            json.WriteNumber("id", store.Store.Id);
            json.WriteString("address", store.Store.Address);
            json.WriteString("clientAddress", store.Store.ClientAddress);
            json.WriteString("state", Name(store.Condition));
            json.WriteBoolean("destroyed", store.Store.PhysicallyDestroyed);
            json.WriteNumber("silentMs", store.SilentMillis);
            json.WriteNumber("regions", store.Regions);
            json.WriteNumber("leaders", store.Leaders);
            json.WriteNumber("size", store.RegionsSize);
            json.WriteNumber("leaderScore", store.LeaderScore);
            json.WriteNumber("regionScore", store.RegionScore);
            if (policy is not null)
            {
                json.WriteNumber("leaderWeight", policy.LeaderWeight);
                json.WriteNumber("regionWeight", policy.RegionWeight);
                json.WriteNumber("limit", policy.Limit);
            }

            if (store.RemainingMillis > 0)
                json.WriteNumber("remainingMs", store.RemainingMillis);
            json.WriteStartObject("labels");
            foreach (var label in store.Store.Labels)
                json.WriteString(label.Key, label.Value);
            json.WriteEndObject();
            if (store.IsDegraded)
                json.WriteBoolean("degraded", true);
            if (store.Damage.Length > 0)
                json.WriteString("damage", store.Damage);
            if (store.WaitsFor.Length > 0)
                json.WriteString("waitsFor", store.WaitsFor);
        });

    private static string State(StoreStatus store) =>
        store switch
        {
            { Store.PhysicallyDestroyed: true } => $"{Name(store.Condition)} (destroyed)",
            { Damage.Length: > 0 } => $"{Name(store.Condition)} (damaged)",
            { Condition: StoreCondition.Up, IsDegraded: true } => "up (degraded)",
            _ => Name(store.Condition),
        };

    private static string Name(StoreCondition condition) => condition.ToString().ToLowerInvariant();

    private static string SinceLastHeartbeat(StoreStatus store) =>
        store.Condition == StoreCondition.Tombstone
            ? "-"
            : string.Create(CultureInfo.InvariantCulture, $"{store.SilentMillis / 1000.0:0.0} s ago");

    private static string Labels(StoreStatus store) =>
        store.Store.Labels.Count == 0 ? "-" : string.Join(", ", store.Store.Labels.Select(l => $"{l.Key}={l.Value}"));

    private static string Duration(TimeSpan time) =>
        string.Create(CultureInfo.InvariantCulture, $"{(long)time.TotalHours:00}:{time:mm\\:ss}");
}
