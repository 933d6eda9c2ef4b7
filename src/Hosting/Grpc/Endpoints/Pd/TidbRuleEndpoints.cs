using static TiKvActors.Hosting.Grpc.Endpoints.Pd.EndpointErrors;

namespace TiKvActors.Hosting.Grpc.Endpoints.Pd;

/// <summary>
/// The endpoints of TiDB's table attributes and TiFlash replicas. The cluster has neither. TiDB lists and removes
/// them whenever it drops a table, and that succeeds. Adding one fails with status 400, because TiDB would take 404 for
/// a success.
/// </summary>
internal static class TidbRuleEndpoints
{
    /// <summary>The group of the rules for TiFlash's replicas.</summary>
    private const string TiFlashGroup = "tiflash";

    /// <summary>The rank that TiDB wants this group to have.</summary>
    private const int TiFlashIndex = 120;

    private const string NoLabels =
        "region labels are not supported, so TiDB cannot use table attributes or fast index creation";

    private static readonly object[] _none = [];

    public static void Map(PdEndpoints endpoints)
    {
        endpoints.Get($"v1/config/rule_group/{TiFlashGroup}", _ =>
            Answer(new { Id = TiFlashGroup, Index = TiFlashIndex })
        );
        endpoints.Get("v1/config/region-label/rules", _ => Answer(_none));
        endpoints.Get("v1/config/region-label/rules/ids", FindLabelRules);
        endpoints.Patch("v1/config/region-label/rules", ChangeLabelRules);
        endpoints.Post("v1/config/region-label/rule", _ => throw Invalid(NoLabels));
    }

    private static Task<object?> Answer(object value) => Task.FromResult<object?>(value);

    private static Task<object?> FindLabelRules(EndpointCall call)
    {
        // No id matches, but a body that the endpoint has not read would be refused.
        call.Body.ReadAll();
        return Answer(_none);
    }

    private static Task<object?> ChangeLabelRules(EndpointCall call)
    {
        call.Body.Skip("deletes");
        return call.Body["sets"].Items().Count == 0 ? Answer(PdEndpoints.Done) : throw Invalid(NoLabels);
    }
}
