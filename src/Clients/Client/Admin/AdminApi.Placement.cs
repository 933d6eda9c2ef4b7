using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client;

/// <summary>A placement rule with its range as the caller's own keys.</summary>
/// <param name="Range">
/// The keys of the rule, in the form of <see cref="RegionInfo"/>. Its other properties are not set.
/// </param>
public sealed record PlacementRuleInfo(PlacementRuleStatus Status, RegionInfo Range);

public sealed partial class AdminApi
{
    /// <summary>Writes the placement rules that spread the cluster over sites.</summary>
    public SiteApi Sites => new(this);

    /// <summary>
    /// Lists the placement rules, which say how many replicas a key range has, and on which stores, in the order in
    /// which they apply.
    /// </summary>
    public async Task<IReadOnlyList<PlacementRuleInfo>> ListPlacementRulesAsync(
        CancellationToken cancellationToken = default
    )
    {
        var call = Start("listing the placement rules", cancellationToken);
        await _cluster.LearnKeyKindAsync(call).ConfigureAwait(false);
        var response = await AskPdAsync<ListPlacementRulesResponse>(call, () => new ListPlacementRulesRequest())
            .ConfigureAwait(false);
        return
        [
            .. response.Rules.Select(r => new PlacementRuleInfo(
                r,
                Describe(new Protocol.Metapb.Region { StartKey = r.Rule.StartKey, EndKey = r.Rule.EndKey }, null)
            )),
        ];
    }

    /// <summary>
    /// Adds a placement rule, or replaces the one with the same group and id. PD begins to move replicas at once.
    /// </summary>
    /// <param name="rule">The range consists of region keys: see <see cref="RegionRangeOf"/>.</param>
    /// <exception cref="ServerErrorException">
    /// The rule is not valid, contradicts another one, or there are not enough stores for it.
    /// </exception>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public Task SetPlacementRuleAsync(PlacementRule rule, CancellationToken cancellationToken = default) =>
        ChangePlacementRulesAsync([new PlacementRuleChanged { Rule = rule }], cancellationToken);

    /// <summary>
    /// Adds, replaces and removes rules and groups, all at once or not at all. Removing a missing rule is no error.
    /// </summary>
    /// <inheritdoc cref="SetPlacementRuleAsync" path="/exception"/>
    public Task ChangePlacementRulesAsync(
        IReadOnlyList<PlacementRuleChanged> changes,
        CancellationToken cancellationToken = default
    ) =>
        ChangeAsync<ChangePlacementRuleResponse>(
            "change of placement rules",
            () => new ChangePlacementRuleRequest { Changes = { changes }, IgnoresMissing = true },
            cancellationToken
        );

    /// <summary>Lists the groups of placement rules that have an index, or override others.</summary>
    public async Task<IReadOnlyList<RuleGroup>> ListRuleGroupsAsync(CancellationToken cancellationToken = default) =>
        (
            await AskPdAsync<ListPlacementRulesResponse>(Start("listing the groups of rules", cancellationToken), () =>
                    new ListPlacementRulesRequest()
                )
                .ConfigureAwait(false)
        ).Groups;

    /// <summary>Removes a placement rule.</summary>
    /// <param name="id">The rule's <see cref="PlacementRule.Name"/>.</param>
    /// <exception cref="ServerErrorException">There is no such rule.</exception>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public Task RemovePlacementRuleAsync(string id, CancellationToken cancellationToken = default) =>
        ChangeAsync<ChangePlacementRuleResponse>(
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

    /// <summary>Converts a key range to region keys.</summary>
    /// <param name="start">Empty: the first raw or transactional key of the client's keyspace.</param>
    /// <param name="end">Exclusive. Empty: after the last of these keys.</param>
    /// <param name="kind">Whether the keys are raw or transactional, for clusters that have both kinds.</param>
    /// <exception cref="InvalidRequestException">A key is too long.</exception>
    public (ByteString Start, ByteString End) RegionRangeOf(TikvBytes start, TikvBytes end, KeyKind kind)
    {
        KeySpace keys =
            kind == KeyKind.Transactional || KeyKind == KeyKind.Transactional ? _cluster.TxnKeys : _cluster.Keys;
        return (
            keys.ToRegionKey(start.IsEmpty ? keys.ToRequestStart([]) : RequestKey(keys, start)),
            keys.ToRegionKey(end.IsEmpty ? keys.ToRequestEnd([]) : RequestKey(keys, end))
        );
    }
}
