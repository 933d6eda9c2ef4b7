using static TiKvActors.Hosting.Grpc.Pages.Pd.PageErrors;

namespace TiKvActors.Hosting.Grpc.Pages.Pd;

/// <summary>
/// The pages of TiDB's table attributes and TiFlash replicas. The cluster has neither. TiDB lists and removes
/// them whenever it drops a table, and that succeeds. Adding one fails with status 400, because TiDB would take 404 for
/// a success.
/// </summary>
internal static class TidbRulePages
{
    /// <summary>The group of the rules for TiFlash's replicas.</summary>
    private const string TiFlashGroup = "tiflash";

    /// <summary>The rank that TiDB wants this group to have.</summary>
    private const int TiFlashIndex = 120;

    private const string NoLabels =
        "region labels are not supported, so TiDB cannot use table attributes or fast index creation";

    private static readonly object[] _none = [];

    public static void Map(PdPages pages)
    {
        pages.Get($"v1/config/rule_group/{TiFlashGroup}", _ => Answer(new { Id = TiFlashGroup, Index = TiFlashIndex }));
        pages.Get("v1/config/region-label/rules", _ => Answer(_none));
        pages.Get("v1/config/region-label/rules/ids", FindLabelRules);
        pages.Patch("v1/config/region-label/rules", ChangeLabelRules);
        pages.Post("v1/config/region-label/rule", _ => throw Invalid(NoLabels));
    }

    private static Task<object?> Answer(object value) => Task.FromResult<object?>(value);

    private static Task<object?> FindLabelRules(PageRequest page)
    {
        // No id matches, but a body that the page has not read would be refused.
        page.Body.ReadAll();
        return Answer(_none);
    }

    private static Task<object?> ChangeLabelRules(PageRequest page)
    {
        page.Body.Skip("deletes");
        return page.Body["sets"].Items().Count == 0 ? Answer(PdPages.Done) : throw Invalid(NoLabels);
    }
}
