using System.Text.Json;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Grpc.Pages;

/// <summary>The pages with which pd-ctl shows and changes placement rules.</summary>
internal sealed partial class PdPages
{
    /// <summary>The group of PD's default rule. There are no other groups here.</summary>
    private const string RuleGroup = "pd";

    /// <summary>PD's names of the conditions for labels.</summary>
    private static readonly Dictionary<LabelOperator, string> _labelOperators = new()
    {
        [LabelOperator.In] = "in",
        [LabelOperator.NotIn] = "notIn",
        [LabelOperator.Exists] = "exists",
        [LabelOperator.NotExists] = "notExists",
    };

    /// <summary>
    /// The fields of PD's rules that have no counterpart here. To ignore one would place replicas where the caller doesn't want them.
    /// </summary>
    private static readonly string[] _unsupportedRuleFields = ["location_labels", "isolation_level", "is_witness", "delete_by_id_prefix"];

    private void MapRules(RouteGroupBuilder api)
    {
        api.MapGet("/config/rules", (CancellationToken c) =>
            AnswerAsync(c, async page => Json((await RulesAsync(page, RuleGroup)).Select(Describe))));
        api.MapGet("/config/rules/group/{group}", (string group, CancellationToken c) =>
            AnswerAsync(c, async page => Json((await RulesAsync(page, group)).Select(Describe))));
        api.MapGet("/config/rule/{group}/{id}", (string group, string id, CancellationToken c) => AnswerAsync(c, async page =>
            Json(Describe((await RulesAsync(page, group)).FirstOrDefault(r => r.Rule.Id == id) ?? throw NoRule(group, id)))));
        api.MapPost("/config/rule", (JsonElement body, CancellationToken c) => AnswerAsync(c, page => ChangeRulesAsync(page, [body])));
        api.MapPost(
            "/config/rules/batch", (JsonElement body, CancellationToken c) => AnswerAsync(c, page => body.ValueKind == JsonValueKind.Array
                ? ChangeRulesAsync(page, body.EnumerateArray())
                : throw Invalid("the body must be a list of rules")));
        api.MapDelete(
            "/config/rule/{group}/{id}", (string group, string id, CancellationToken c) => AnswerAsync(c, page => group == RuleGroup
                ? ChangeAsync<ChangePlacementRuleResponse>(
                    page, new ChangePlacementRuleRequest { Rule = new PlacementRule { Id = id }, Remove = true })
                : throw NoRule(group, id)));
    }

    private static Exception NoRule(string group, string id) => NotFound($"there is no placement rule {id} in group {group}");

    private async Task<IEnumerable<PlacementRuleStatus>> RulesAsync(PageContext page, string group) =>
        group == RuleGroup ? (await AskAsync<ListPlacementRulesResponse>(page, new ListPlacementRulesRequest())).Rules : [];

    private static object Describe(PlacementRuleStatus status) => new
    {
        GroupId = RuleGroup,
        status.Rule.Id,
        StartKey = Convert.ToHexStringLower(status.Rule.StartKey.Span),
        EndKey = Convert.ToHexStringLower(status.Rule.EndKey.Span),
        Role = status.Rule.Role == PeerRole.Learner ? "learner" : "voter",
        Count = status.Replicas,
        LabelConstraints = status.Rule.Constraints.Select(c => new { c.Key, Op = _labelOperators[c.Operator], Values = c.Values.ToList() }),
    };

    /// <summary>Changes the rules in their order, up to the first that PD refuses.</summary>
    private async Task<IResult> ChangeRulesAsync(PageContext page, IEnumerable<JsonElement> changes)
    {
        var requests = changes.Select(ParseRuleChange).ToList();
        await CheckRegionKeysAsync(page, requests.SelectMany(r => new[] { r.Rule.StartKey, r.Rule.EndKey }));
        // pd-ctl saves all rules that it has loaded. Those that are unchanged are left alone, among them the default rule,
        // which can't be changed.
        var shown = (await RulesAsync(page, RuleGroup)).ToDictionary(r => r.Rule.Id, r => new PlacementRule(r.Rule) { Count = r.Replicas });
        foreach (var request in requests)
        {
            if (!request.Remove && request.Rule.Equals(shown.GetValueOrDefault(request.Rule.Id)))
                continue;
            shown.Remove(request.Rule.Id);
            await ChangeAsync<ChangePlacementRuleResponse>(page, request);
        }

        return Done();
    }

    private static ChangePlacementRuleRequest ParseRuleChange(JsonElement body)
    {
        if (Text(body, "group_id") != RuleGroup)
            throw Invalid($"group_id must be {RuleGroup}: there are no other groups of rules");
        if (_unsupportedRuleFields.FirstOrDefault(name => IsSet(Field(body, name))) is { } unsupported)
            throw Invalid($"placement rules don't support {unsupported}");
        return Text(body, "action") switch
        {
            "" or "add" => new ChangePlacementRuleRequest { Rule = ParseRule(body) },
            "del" => new ChangePlacementRuleRequest { Rule = new PlacementRule { Id = Text(body, "id") }, Remove = true },
            _ => throw Invalid("action must be add or del"),
        };

        static bool IsSet(JsonElement value) =>
            value.ValueKind is not (JsonValueKind.Undefined or JsonValueKind.Null or JsonValueKind.False)
            && value.ToString() is not ("" or "[]");
    }

    private static PlacementRule ParseRule(JsonElement body) => new()
    {
        Id = Text(body, "id"),
        StartKey = HexKey(Text(body, "start_key")),
        EndKey = HexKey(Text(body, "end_key")),
        Role = Text(body, "role") switch
        {
            "voter" => PeerRole.Voter,
            "learner" => PeerRole.Learner,
            _ => throw Invalid("role must be voter or learner"),
        },
        Count = (uint)Math.Min(Number(body, "count"), int.MaxValue),
        Constraints = { Items(body, "label_constraints").Select(ParseConstraint) },
    };

    private static LabelConstraint ParseConstraint(JsonElement body) => new()
    {
        Key = Text(body, "key"),
        Operator = _labelOperators.Where(o => o.Value == Text(body, "op")).Select(o => (LabelOperator?)o.Key).FirstOrDefault()
            ?? throw Invalid($"op must be one of {string.Join(", ", _labelOperators.Values)}"),
        Values = { Items(body, "values").Select(value => value.ToString()) },
    };
}
