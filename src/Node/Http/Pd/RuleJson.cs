using TiKvActors.Protocol;
using static TiKvActors.Node.Http.Pd.EndpointErrors;

namespace TiKvActors.Node.Http.Pd;

/// <summary>Reads and writes placement rules and their groups in PD's format.</summary>
internal static class RuleJson
{
    /// <summary>PD's names of the conditions for labels.</summary>
    private static readonly Dictionary<LabelOperator, string> _labelOperators = new()
    {
        [LabelOperator.In] = "in",
        [LabelOperator.NotIn] = "notIn",
        [LabelOperator.Exists] = "exists",
        [LabelOperator.NotExists] = "notExists",
    };

    public static object Describe(PlacementRuleStatus status) =>
        new
        {
            GroupId = status.Rule.Group,
            status.Rule.Id,
            Index = status.Rule.Index == 0 ? (int?)null : status.Rule.Index,
            Override = status.Rule.Override ? true : (bool?)null,
            StartKey = Convert.ToHexStringLower(status.Rule.StartKey.Span),
            EndKey = Convert.ToHexStringLower(status.Rule.EndKey.Span),
            Role = status.Rule.RoleName,
            Count = status.Replicas,
            LabelConstraints = status.Rule.Constraints.Select(c => new
            {
                c.Key,
                Op = _labelOperators[c.Operator],
                Values = c.Values.ToList(),
            }),
            LocationLabels = status.Rule.LocationLabels.Count == 0 ? null : status.Rule.LocationLabels.ToList(),
            IsolationLevel = status.Rule.IsolationLevel.Length == 0 ? null : status.Rule.IsolationLevel,
        };

    public static object Describe(RuleGroup group) =>
        new
        {
            group.Id,
            group.Index,
            group.Override,
        };

    public static object DescribeBundle(RuleGroup group, IEnumerable<PlacementRuleStatus> rules) =>
        new
        {
            GroupId = group.Id,
            GroupIndex = group.Index,
            GroupOverride = group.Override,
            Rules = rules.Where(r => r.Rule.Group == group.Id).Select(Describe),
        };

    /// <param name="prefix">What the names of the fields begin with.</param>
    /// <param name="id">The id that the request has elsewhere; empty if it has none.</param>
    public static RuleGroup ParseGroup(JsonInput body, string prefix, string id = "") =>
        new()
        {
            Id = GroupId(body[$"{prefix}id"], id),
            Index = body[$"{prefix}index"].Integer(),
            Override = body[$"{prefix}override"].Flag(),
        };

    /// <param name="group">The group of the rule's bundle; empty if it has none.</param>
    public static PlacementRule ParseRule(JsonInput body, string group = "")
    {
        body.AcceptUnset("is_witness");
        // TiKV's PD adds these to the rules that it shows. They are not parameters.
        body.Skip("version", "create_timestamp");
        var role = body["role"].Text();
        return new PlacementRule
        {
            Group = GroupId(body["group_id"], group),
            Id = body["id"].Text(),
            Index = body["index"].Integer(),
            Override = body["override"].Flag(),
            StartKey = KeyParameters.FromHex(body["start_key"].Text()),
            EndKey = KeyParameters.FromHex(body["end_key"].Text()),
            RoleName = PlacementRule.RoleNames.Contains(role)
                ? role
                : throw Invalid($"role must be one of {string.Join(", ", PlacementRule.RoleNames)}"),
            Count = (uint)Math.Min(body["count"].Number(), int.MaxValue),
            Constraints = { body["label_constraints"].Items().Select(ParseConstraint) },
            LocationLabels = { body["location_labels"].Items().Select(label => label.Text()) },
            IsolationLevel = body["isolation_level"].Text(),
        };
    }

    private static string GroupId(JsonInput field, string known) =>
        (field.Text(), known) switch
        {
            ("", "") => throw Invalid($"{field.Name} is missing"),
            (var own, "") => own,
            (var own, _) => own.Length == 0 || own == known
                ? known
                : throw Invalid($"{field.Name} must be {known}, not {own}"),
        };

    private static LabelConstraint ParseConstraint(JsonInput body) =>
        new()
        {
            Key = body["key"].Text(),
            Operator = _labelOperators
                .Where(o => o.Value == body["op"].Text())
                .Select(o => (LabelOperator?)o.Key)
                .FirstOrDefault()
                ?? throw Invalid($"op must be one of {string.Join(", ", _labelOperators.Values)}"),
            Values = { body["values"].Items().Select(value => value.Setting()) },
        };
}
