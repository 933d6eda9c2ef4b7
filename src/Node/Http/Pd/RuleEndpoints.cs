using System.Text.Json;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Pdpb;
using static TiKvActors.Node.Http.Pd.EndpointErrors;

namespace TiKvActors.Node.Http.Pd;

/// <summary>
/// The endpoints that show and change placement rules, their groups, and bundles: a group together with all its rules.
/// </summary>
internal static class RuleEndpoints
{
    private delegate IEnumerable<PlacementRuleChanged> Changes(EndpointCall call, ListPlacementRulesResponse known);

    public static void Map(PdEndpoints endpoints)
    {
        endpoints.Get("v1/config/rules", Show((_, known) => known.Rules.Select(RuleJson.Describe)));
        endpoints.Get(
            "v1/config/rules/group/{group}",
            Show((call, known) => In(known, call.Route("group")).Select(RuleJson.Describe))
        );
        endpoints.Get("v1/config/rules/region/{id}", OfRegionAsync);
        endpoints.Get("v1/config/rules/key/{key}", call => OfKeyAsync(call, KeyParameters.FromHex(call.Route("key"))));
        endpoints.Get("v1/config/rule/{group}/{name}", Show((call, known) => RuleJson.Describe(RuleOf(call, known))));
        endpoints.Post("v1/config/rule", Change((call, _) => [Addition(call.Body)]));
        endpoints.Post("v1/config/rules", Change((call, _) => ListIn(call, "rules").Select(rule => Addition(rule))));
        endpoints.Post(
            "v1/config/rules/batch",
            Change((call, known) => ListIn(call, "rules").SelectMany(item => ParseAction(item, known)))
        );
        endpoints.Delete("v1/config/rule/{group}/{name}", Change((call, known) => [Removal(RuleOf(call, known))]));
        endpoints.Get("v1/regions/replicated", ReplicatedAsync);

        endpoints.Get("v1/config/rule_groups", Show((_, known) => GroupsOf(known).Select(RuleJson.Describe)));
        endpoints.Get(
            "v1/config/rule_group/{group}",
            Show(
                (call, known) =>
                    RuleJson.Describe(
                        GroupOf(call, known) ?? throw NotFound($"there is no rule group {call.Route("group")}")
                    )
            )
        );
        endpoints.Post(
            "v1/config/rule_group",
            Change((call, _) => [new() { Group = RuleJson.ParseGroup(call.Body, "") }])
        );
        endpoints.Delete(
            "v1/config/rule_group/{group}",
            Change((call, _) => [new() { Group = new() { Id = call.Route("group") } }])
        );

        endpoints.Get(
            "v1/config/placement-rule",
            Show((_, known) => GroupsOf(known).Select(g => RuleJson.DescribeBundle(g, known.Rules)))
        );
        endpoints.Get(
            "v1/config/placement-rule/{group}",
            Show(
                (call, known) =>
                    RuleJson.DescribeBundle(
                        GroupOf(call, known) ?? new RuleGroup { Id = call.Route("group") },
                        known.Rules
                    )
            )
        );
        endpoints.Post(
            "v1/config/placement-rule",
            Change(
                (call, known) =>
                    (call.QueryFlag("partial") ? [] : GroupsOf(known))
                        .SelectMany(group => Clear(group.Id, known))
                        .Concat(ListIn(call, "bundles").SelectMany(bundle => ParseBundle(bundle, "", known)))
            )
        );
        endpoints.Post(
            "v1/config/placement-rule/{group}",
            Change((call, known) => ParseBundle(call.Body, call.Route("group"), known))
        );
        endpoints.Delete(
            "v1/config/placement-rule/{group}",
            Change((call, known) => Clear(call.Route("group"), known))
        );
    }

    private static Task<ListPlacementRulesResponse> ListAsync(
        EndpointCall call,
        Protocol.Metapb.Region? region = null
    ) => call.AskAsync<ListPlacementRulesResponse>(new ListPlacementRulesRequest { Region = region });

    private static EndpointHandler Show(Func<EndpointCall, ListPlacementRulesResponse, object> describe) =>
        async call => describe(call, await ListAsync(call));

    private static EndpointHandler Change(Changes parse) =>
        async call =>
        {
            var known = await ListAsync(call);
            var changes = parse(call, known).ToList();
            await KeyParameters.CheckEncodingAsync(
                call,
                changes
                    .Where(c => c is { Removed: false, Rule: not null })
                    .SelectMany(c => new[] { c.Rule.StartKey, c.Rule.EndKey })
            );
            // pd-ctl saves all rules that it has loaded. One that is unchanged continues following max-replicas.
            var shown = known.Rules.ToDictionary(r => new PlacementRule(r.Rule) { Count = r.Replicas }, r => r.Rule);
            foreach (var change in changes.Where(c => c.Rule is not null))
                change.Rule = shown.GetValueOrDefault(change.Rule, change.Rule);
            return await call.ConfirmAsync<ChangePlacementRuleResponse>(
                new ChangePlacementRuleRequest { Changes = { changes }, IgnoresMissing = true }
            );
        };

    private static async Task<object?> OfRegionAsync(EndpointCall call)
    {
        var region = (await call.AskAsync<GetRegionResponse>(new GetRegionByIDRequest { RegionId = call.Id })).Region
            ?? throw NotFound($"there is no region {call.Id}");
        return (await ListAsync(call, region)).Rules.Select(RuleJson.Describe);
    }

    private static async Task<object?> OfKeyAsync(EndpointCall call, ByteString key) =>
        (await ListAsync(call, new() { StartKey = key, EndKey = KeyRanges.After(key) })).Rules.Select(
            RuleJson.Describe
        );

    /// <summary>Indicates whether the regions of a range follow their rules, as TiDB's SHOW PLACEMENT asks.</summary>
    private static async Task<object?> ReplicatedAsync(EndpointCall call)
    {
        var start = KeyParameters.FromHex(call.Query("startKey") ?? "");
        var end = KeyParameters.FromHex(call.Query("endKey") ?? "");
        RegionProblem[] problems =
        [
            RegionProblem.MissingPeer,
            RegionProblem.ExtraPeer,
            RegionProblem.MisplacedPeer,
            RegionProblem.MisplacedLeader,
        ];
        var responses = await Task.WhenAll(
            problems.Select(problem =>
                call.AskAsync<ListRegionsResponse>(
                    new ListRegionsRequest
                    {
                        StartKey = start,
                        EndKey = end,
                        Problem = problem,
                        Limit = 1,
                    }
                )
            )
        );
        return Array.TrueForAll(responses, response => response.Regions.Count == 0) ? "REPLICATED" : "INPROGRESS";
    }

    private static List<JsonInput> ListIn(EndpointCall call, string what) =>
        call.Body.Kind == JsonValueKind.Array ? call.Body.Items() : throw Invalid($"the body must be a list of {what}");

    private static IEnumerable<PlacementRuleStatus> In(ListPlacementRulesResponse known, string group) =>
        known.Rules.Where(r => r.Rule.Group == group);

    private static PlacementRuleStatus RuleOf(EndpointCall call, ListPlacementRulesResponse known) =>
        In(known, call.Route("group")).FirstOrDefault(r => r.Rule.Id == call.Route("name"))
        ?? throw NotFound($"there is no placement rule {call.Route("name")} in group {call.Route("group")}");

    private static IEnumerable<RuleGroup> GroupsOf(ListPlacementRulesResponse known) =>
        known
            .Groups.UnionBy(known.Rules.Select(r => new RuleGroup { Id = r.Rule.Group }), group => group.Id)
            .OrderBy(group => group.Index)
            .ThenBy(group => group.Id, StringComparer.Ordinal);

    private static RuleGroup? GroupOf(EndpointCall call, ListPlacementRulesResponse known) =>
        GroupsOf(known).FirstOrDefault(group => group.Id == call.Route("group"));

    private static PlacementRuleChanged Addition(JsonInput rule, string group = "") =>
        new() { Rule = RuleJson.ParseRule(rule, group) };

    private static PlacementRuleChanged Removal(PlacementRuleStatus known) =>
        new() { Rule = known.Rule, Removed = true };

    private static IEnumerable<PlacementRuleChanged> Clear(string group, ListPlacementRulesResponse known) =>
        [.. In(known, group).Select(Removal), new() { Group = new RuleGroup { Id = group } }];

    private static IEnumerable<PlacementRuleChanged> ParseBundle(
        JsonInput bundle,
        string id,
        ListPlacementRulesResponse known
    )
    {
        var group = RuleJson.ParseGroup(bundle, "group_", id);
        // TiDB sends an empty bundle for each table that it drops.
        return bundle["rules"].Items() is [_, ..] rules
            ? [.. Clear(group.Id, known), new() { Group = group }, .. rules.Select(rule => Addition(rule, group.Id))]
            : Clear(group.Id, known);
    }

    private static IEnumerable<PlacementRuleChanged> ParseAction(JsonInput body, ListPlacementRulesResponse known)
    {
        var id = body["id"].Text();
        var isPrefix = body["delete_by_id_prefix"].Flag();
        switch (body["action"].Text())
        {
            case "" or "add":
                return [Addition(body)];
            case "del":
                // pd-ctl sends the whole rule that it deletes.
                body.ReadAll();
                return In(known, body["group_id"].Text())
                    .Where(r => isPrefix ? r.Rule.Id.StartsWith(id, StringComparison.Ordinal) : r.Rule.Id == id)
                    .Select(Removal);
            default:
                throw Invalid("action must be add or del");
        }
    }
}
