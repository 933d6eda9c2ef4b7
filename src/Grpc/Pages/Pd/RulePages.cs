using System.Text.Json;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using static TiKvActors.Grpc.Pages.Pd.PageErrors;

namespace TiKvActors.Grpc.Pages.Pd;

/// <summary>The pages that show and change placement rules.</summary>
internal static class RulePages
{
    /// <summary>The group of PD's default rule. There are no other groups here.</summary>
    private const string Group = "pd";

    /// <summary>PD's names of the conditions for labels.</summary>
    private static readonly Dictionary<LabelOperator, string> _labelOperators = new()
    {
        [LabelOperator.In] = "in",
        [LabelOperator.NotIn] = "notIn",
        [LabelOperator.Exists] = "exists",
        [LabelOperator.NotExists] = "notExists",
    };

    public static void Map(PdPages pages)
    {
        pages.Get("v1/config/rules", async page => (await ListAsync(page, Group)).Select(Describe));
        pages.Get("v1/config/rules/group/{group}", async page => (await ListAsync(page, page.Route("group"))).Select(Describe));
        pages.Get("v1/config/rule/{group}/{name}", async page => Describe(
            (await ListAsync(page, page.Route("group"))).FirstOrDefault(r => r.Rule.Id == page.Route("name")) ?? throw NoRule(page)));
        pages.Post("v1/config/rule", page => ChangeAsync(page, [page.Body]));
        pages.Post("v1/config/rules/batch", page => page.Body.Kind == JsonValueKind.Array
            ? ChangeAsync(page, page.Body.Items())
            : throw Invalid("the body must be a list of rules"));
        pages.Delete("v1/config/rule/{group}/{name}", page => page.Route("group") == Group
            ? page.ConfirmAsync<ChangePlacementRuleResponse>(Removal(page.Route("name")))
            : throw NoRule(page));
    }

    private static Exception NoRule(PageRequest page) =>
        NotFound($"there is no placement rule {page.Route("name")} in group {page.Route("group")}");

    private static async Task<IEnumerable<PlacementRuleStatus>> ListAsync(PageRequest page, string group) =>
        group == Group ? (await page.AskAsync<ListPlacementRulesResponse>(new ListPlacementRulesRequest())).Rules : [];

    private static object Describe(PlacementRuleStatus status) => new
    {
        GroupId = Group,
        status.Rule.Id,
        StartKey = Convert.ToHexStringLower(status.Rule.StartKey.Span),
        EndKey = Convert.ToHexStringLower(status.Rule.EndKey.Span),
        Role = status.Rule.Role == PeerRole.Learner ? "learner" : "voter",
        Count = status.Replicas,
        LabelConstraints = status.Rule.Constraints.Select(c => new { c.Key, Op = _labelOperators[c.Operator], Values = c.Values.ToList() }),
    };

    /// <summary>Changes the rules in their order, up to the first that PD refuses.</summary>
    private static async Task<object?> ChangeAsync(PageRequest page, List<JsonInput> changes)
    {
        var requests = changes.Select(ParseChange).OfType<ChangePlacementRuleRequest>().ToList();
        await PageKeys.CheckEncodingAsync(page, requests.SelectMany(r => new[] { r.Rule.StartKey, r.Rule.EndKey }));
        // pd-ctl saves all rules that it has loaded. Those that are unchanged are left alone, among them the default rule,
        // which can't be changed.
        var shown = (await ListAsync(page, Group)).ToDictionary(r => r.Rule.Id, r => new PlacementRule(r.Rule) { Count = r.Replicas });
        foreach (var request in requests)
        {
            if (!request.Remove && request.Rule.Equals(shown.GetValueOrDefault(request.Rule.Id)))
                continue;
            shown.Remove(request.Rule.Id);
            await page.ChangeAsync<ChangePlacementRuleResponse>(request);
        }

        return PdPages.Done;
    }

    private static ChangePlacementRuleRequest Removal(string id) => new() { Rule = new PlacementRule { Id = id }, Remove = true };

    /// <returns>Null if there is nothing to change.</returns>
    private static ChangePlacementRuleRequest? ParseChange(JsonInput body)
    {
        // TiDB deletes the rule for TiFlash of every table that it has dropped. There are no such rules.
        if (body["group_id"].Text() == TidbRulePages.TiFlashGroup && body["action"].Text() == "del")
        {
            body.ReadAll();
            return null;
        }

        if (body["group_id"].Text() != Group)
            throw Invalid($"group_id must be {Group}: there are no other groups of rules");
        body.AcceptUnset("index", "override", "location_labels", "isolation_level", "is_witness", "delete_by_id_prefix");
        // TiKV's PD adds these to the rules that it shows. They are not parameters.
        body.Skip("version", "create_timestamp");
        switch (body["action"].Text())
        {
            case "" or "add":
                return new ChangePlacementRuleRequest { Rule = ParseRule(body) };
            case "del":
                // pd-ctl sends the whole rule that it deletes.
                body.Skip("start_key", "end_key", "role", "count", "label_constraints");
                return Removal(body["id"].Text());
            default:
                throw Invalid("action must be add or del");
        }
    }

    private static PlacementRule ParseRule(JsonInput body) => new()
    {
        Id = body["id"].Text(),
        StartKey = PageKeys.FromHex(body["start_key"].Text()),
        EndKey = PageKeys.FromHex(body["end_key"].Text()),
        Role = body["role"].Text() switch
        {
            "voter" => PeerRole.Voter,
            "learner" => PeerRole.Learner,
            _ => throw Invalid("role must be voter or learner"),
        },
        Count = (uint)Math.Min(body["count"].Number(), int.MaxValue),
        Constraints = { body["label_constraints"].Items().Select(ParseConstraint) },
    };

    private static LabelConstraint ParseConstraint(JsonInput body) => new()
    {
        Key = body["key"].Text(),
        Operator = _labelOperators.Where(o => o.Value == body["op"].Text()).Select(o => (LabelOperator?)o.Key).FirstOrDefault()
            ?? throw Invalid($"op must be one of {string.Join(", ", _labelOperators.Values)}"),
        Values = { body["values"].Items().Select(value => value.Setting()) },
    };
}
