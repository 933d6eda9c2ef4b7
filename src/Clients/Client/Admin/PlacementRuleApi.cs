using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Admin;

internal sealed class PlacementRuleApi(ClusterConnection connection, RegionKeyConverter boundaries)
{
    /// <summary>Lists the rules in the order in which they apply.</summary>
    public async Task<IReadOnlyList<PlacementRuleInfo>> ListAsync(CancellationToken cancellationToken = default)
    {
        var response = await boundaries
            .AskPdAsync<ListPlacementRulesResponse>(
                "listing the placement rules",
                () => new ListPlacementRulesRequest(),
                cancellationToken
            )
            .ConfigureAwait(false);
        return
        [
            .. response.Rules.Select(r => new PlacementRuleInfo(
                r,
                boundaries.DescribeRange(r.Rule.StartKey, r.Rule.EndKey)
            )),
        ];
    }

    /// <summary>Lists the groups of placement rules that have an index, or override others.</summary>
    public async Task<IReadOnlyList<RuleGroup>> ListGroupsAsync(CancellationToken cancellationToken = default)
    {
        var response = await connection
            .AskPdAsync<ListPlacementRulesResponse>(
                "listing the rule groups",
                () => new ListPlacementRulesRequest(),
                cancellationToken
            )
            .ConfigureAwait(false);
        return response.Groups;
    }

    /// <summary>
    /// Adds, replaces and removes rules and groups atomically. Removing a missing rule is not an error.
    /// </summary>
    public Task ChangeAsync(
        IReadOnlyList<PlacementRuleChanged> changes,
        CancellationToken cancellationToken = default
    ) =>
        connection.ChangePdAsync<ChangePlacementRuleResponse>(
            "change of placement rules",
            () => new ChangePlacementRuleRequest { Changes = { changes }, IgnoresMissing = true },
            cancellationToken
        );

    /// <param name="id">The rule's <see cref="PlacementRule.Name"/>.</param>
    public Task RemoveAsync(string id, CancellationToken cancellationToken = default) =>
        connection.ChangePdAsync<ChangePlacementRuleResponse>(
            $"removal of placement rule {id}",
            () =>
                new ChangePlacementRuleRequest
                {
                    Changes =
                    {
                        new PlacementRuleChanged { Rule = PlacementRule.Named(id), Removed = true },
                    },
                },
            cancellationToken
        );
}

/// <summary>A placement rule with its range as the caller's own keys.</summary>
/// <param name="Range">
/// The keys of the rule, in the form of <see cref="RegionInfo"/>. Its other properties are not set.
/// </param>
internal sealed record PlacementRuleInfo(PlacementRuleStatus Status, RegionInfo Range);
