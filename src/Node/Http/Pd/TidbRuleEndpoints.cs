using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using static TiKvActors.Node.Http.Pd.EndpointErrors;

namespace TiKvActors.Node.Http.Pd;

/// <summary>
/// The endpoints of TiDB's table attributes and TiFlash replicas. The cluster has neither. TiDB lists and removes
/// them whenever it drops a table, and that succeeds. Adding one fails with status 400, because TiDB would take 404 for
/// a success. The only rule that can be added is the one by which TiDB pauses scheduling while it imports rows.
/// </summary>
internal static class TidbRuleEndpoints
{
    private const string TiFlashGroup = "tiflash";

    /// <summary>The rank that TiDB wants this group to have.</summary>
    private const int TiFlashIndex = 120;

    private const string NoLabels = "table attributes are not supported, nor region labels other than schedule=deny";

    /// <summary>PD forgets its pauses when it moves to another node, so it promises no long ones.</summary>
    private static readonly TimeSpan _maxPause = TimeSpan.FromHours(1);

    private static readonly object[] _none = [];

    public static void Map(PdEndpoints endpoints)
    {
        endpoints.GetConstant($"v1/config/rule_group/{TiFlashGroup}", new { Id = TiFlashGroup, Index = TiFlashIndex });
        endpoints.GetConstant("v1/config/region-label/rules", _none);
        endpoints.Get("v1/config/region-label/rules/ids", FindLabelRules);
        endpoints.Patch("v1/config/region-label/rules", ChangeLabelRules);
        endpoints.Post("v1/config/region-label/rule", PauseRangeAsync);
    }

    private static Task<object?> FindLabelRules(EndpointCall call)
    {
        // No id matches, but a body that the endpoint has not read would be refused.
        call.Body.ReadAll();
        return Task.FromResult<object?>(_none);
    }

    private static Task<object?> ChangeLabelRules(EndpointCall call)
    {
        if (call.Body["sets"].Items().Count > 0)
            throw Invalid(NoLabels);
        var ids = call.Body["deletes"].Items().Select(id => id.Text());
        return call.ConfirmAsync<PauseRangesResponse>(new PauseRangesRequest { Resume = { ids } });
    }

    private static Task<object?> PauseRangeAsync(EndpointCall call)
    {
        var rule = call.Body;
        rule.AcceptUnset("index");
        if (rule["labels"].Items() is not [var label] || label["key"].Text() != "schedule")
            throw Invalid(NoLabels);
        label.AcceptUnset("start_at");
        var ttl = Durations.TryParse(label["ttl"].Text());
        if (label["value"].Text() != "deny" || ttl is null || ttl > _maxPause)
            throw Invalid($"the label schedule needs the value deny, and a ttl of at most {Durations.Text(_maxPause)}");
        if (rule["rule_type"].Text() != "key-range" || rule["data"].Items() is not [var keys])
            throw Invalid("the rule must have the type key-range, and one range");

        var range = new PausedRange
        {
            Id = rule["id"].Text(),
            StartKey = KeyParameters.FromHex(keys["start_key"].Text()),
            EndKey = KeyParameters.FromHex(keys["end_key"].Text()),
            TtlSeconds = (uint)ttl.Value.TotalSeconds,
        };
        return call.ConfirmAsync<PauseRangesResponse>(new PauseRangesRequest { Pause = range });
    }
}
