using System.Text.Json;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Hosting.Grpc.Pages.Pd;

/// <summary>
/// The pages that show and change placement rules, their groups, and bundles: a group together with all of its rules.
/// </summary>
internal static class RulePages
{
    private delegate IEnumerable<PlacementRuleChanged> Changes(PageRequest page, ListPlacementRulesResponse known);

    public static void Map(PdPages pages)
    {
        pages.Get("v1/config/rules", Show((_, known) => known.Rules.Select(RuleJson.Describe)));
        pages.Get(
            "v1/config/rules/group/{group}",
            Show((page, known) => In(known, page.Route("group")).Select(RuleJson.Describe))
        );
        pages.Get("v1/config/rules/region/{id}", OfRegionAsync);
        pages.Get("v1/config/rules/key/{key}", page => OfKeyAsync(page, PageKeys.FromHex(page.Route("key"))));
        pages.Get("v1/config/rule/{group}/{name}", Show((page, known) => RuleJson.Describe(RuleOf(page, known))));
        pages.Post("v1/config/rule", Change((page, _) => [Addition(page.Body)]));
        pages.Post("v1/config/rules", Change((page, _) => ListIn(page, "rules").Select(rule => Addition(rule))));
        pages.Post(
            "v1/config/rules/batch",
            Change((page, known) => ListIn(page, "rules").SelectMany(item => ParseAction(item, known)))
        );
        pages.Delete("v1/config/rule/{group}/{name}", Change((page, known) => [Removal(RuleOf(page, known))]));
        pages.Get("v1/regions/replicated", ReplicatedAsync);

        pages.Get("v1/config/rule_groups", Show((_, known) => GroupsOf(known).Select(RuleJson.Describe)));
        pages.Get(
            "v1/config/rule_group/{group}",
            Show(
                (page, known) =>
                    RuleJson.Describe(
                        GroupOf(page, known)
                            ?? throw PageErrors.NotFound($"there is no group of rules {page.Route("group")}")
                    )
            )
        );
        pages.Post("v1/config/rule_group", Change((page, _) => [new() { Group = RuleJson.ParseGroup(page.Body, "") }]));
        pages.Delete(
            "v1/config/rule_group/{group}",
            Change((page, _) => [new() { Group = new() { Id = page.Route("group") } }])
        );

        pages.Get(
            "v1/config/placement-rule",
            Show((_, known) => GroupsOf(known).Select(g => RuleJson.DescribeBundle(g, known.Rules)))
        );
        pages.Get(
            "v1/config/placement-rule/{group}",
            Show(
                (page, known) =>
                    RuleJson.DescribeBundle(
                        GroupOf(page, known) ?? new RuleGroup { Id = page.Route("group") },
                        known.Rules
                    )
            )
        );
        pages.Post(
            "v1/config/placement-rule",
            Change(
                (page, known) =>
                    (page.QueryFlag("partial") ? [] : GroupsOf(known))
                        .SelectMany(group => Clear(group.Id, known))
                        .Concat(ListIn(page, "bundles").SelectMany(bundle => ParseBundle(bundle, "", known)))
            )
        );
        pages.Post(
            "v1/config/placement-rule/{group}",
            Change((page, known) => ParseBundle(page.Body, page.Route("group"), known))
        );
        pages.Delete("v1/config/placement-rule/{group}", Change((page, known) => Clear(page.Route("group"), known)));
    }

    private static Task<ListPlacementRulesResponse> ListAsync(
        PageRequest page,
        Protocol.Metapb.Region? region = null
    ) => page.AskAsync<ListPlacementRulesResponse>(new ListPlacementRulesRequest { Region = region });

    private static Page Show(Func<PageRequest, ListPlacementRulesResponse, object> describe) =>
        async page => describe(page, await ListAsync(page));

    private static Page Change(Changes parse) =>
        async page =>
        {
            var known = await ListAsync(page);
            var changes = parse(page, known).ToList();
            await PageKeys.CheckEncodingAsync(
                page,
                changes
                    .Where(c => c is { Removed: false, Rule: not null })
                    .SelectMany(c => new[] { c.Rule.StartKey, c.Rule.EndKey })
            );
            // pd-ctl saves all rules that it has loaded. One that is unchanged goes on following max-replicas.
            var shown = known.Rules.ToDictionary(r => new PlacementRule(r.Rule) { Count = r.Replicas }, r => r.Rule);
            foreach (var change in changes.Where(c => c.Rule is not null))
                change.Rule = shown.GetValueOrDefault(change.Rule, change.Rule);
            return await page.ConfirmAsync<ChangePlacementRuleResponse>(
                new ChangePlacementRuleRequest { Changes = { changes }, IgnoresMissing = true }
            );
        };

    private static async Task<object?> OfRegionAsync(PageRequest page)
    {
        var region = (await page.AskAsync<GetRegionResponse>(new GetRegionByIDRequest { RegionId = page.Id })).Region
            ?? throw PageErrors.NotFound($"there is no region {page.Id}");
        return (await ListAsync(page, region)).Rules.Select(RuleJson.Describe);
    }

    private static async Task<object?> OfKeyAsync(PageRequest page, ByteString key) =>
        (await ListAsync(page, new() { StartKey = key, EndKey = ByteString.CopyFrom([.. key.Span, 0]) })).Rules.Select(
            RuleJson.Describe
        );

    /// <summary>Says whether the regions of a range follow their rules, as TiDB's SHOW PLACEMENT asks.</summary>
    private static async Task<object?> ReplicatedAsync(PageRequest page)
    {
        var start = PageKeys.FromHex(page.Query("startKey") ?? "");
        var end = PageKeys.FromHex(page.Query("endKey") ?? "");
        RegionProblem[] problems =
        [
            RegionProblem.MissingPeer,
            RegionProblem.ExtraPeer,
            RegionProblem.MisplacedPeer,
            RegionProblem.MisplacedLeader,
        ];
        var answers = await Task.WhenAll(
            problems.Select(problem =>
                page.AskAsync<ListRegionsResponse>(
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
        return Array.TrueForAll(answers, answer => answer.Regions.Count == 0) ? "REPLICATED" : "INPROGRESS";
    }

    private static List<JsonInput> ListIn(PageRequest page, string what) =>
        page.Body.Kind == JsonValueKind.Array
            ? page.Body.Items()
            : throw PageErrors.Invalid($"the body must be a list of {what}");

    private static IEnumerable<PlacementRuleStatus> In(ListPlacementRulesResponse known, string group) =>
        known.Rules.Where(r => r.Rule.Group == group);

    private static PlacementRuleStatus RuleOf(PageRequest page, ListPlacementRulesResponse known) =>
        In(known, page.Route("group")).FirstOrDefault(r => r.Rule.Id == page.Route("name"))
        ?? throw PageErrors.NotFound($"there is no placement rule {page.Route("name")} in group {page.Route("group")}");

    private static IEnumerable<RuleGroup> GroupsOf(ListPlacementRulesResponse known) =>
        known
            .Groups.UnionBy(known.Rules.Select(r => new RuleGroup { Id = r.Rule.Group }), group => group.Id)
            .OrderBy(group => group.Index)
            .ThenBy(group => group.Id, StringComparer.Ordinal);

    private static RuleGroup? GroupOf(PageRequest page, ListPlacementRulesResponse known) =>
        GroupsOf(known).FirstOrDefault(group => group.Id == page.Route("group"));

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
                throw PageErrors.Invalid("action must be add or del");
        }
    }
}
