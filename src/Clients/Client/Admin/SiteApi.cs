using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Client.Admin;

/// <summary>
/// Spreads a cluster over sites. A plan is stored as the placement rules that implement it. Thread-safe.
/// </summary>
public sealed class SiteApi
{
    private readonly AdminApi _admin;

    internal SiteApi(AdminApi admin) => _admin = admin;

    /// <summary>Returns the plan of the cluster, if it has one, and then those of keyspaces.</summary>
    public async Task<IReadOnlyList<SitePlan>> ListAsync(CancellationToken cancellationToken = default)
    {
        var rules = await RulesAsync(cancellationToken).ConfigureAwait(false);
        var plans = new List<SitePlan>();
        Add(null, RangesOf(null));
        if (rules.Any(range => !range.Key.End.IsEmpty))
        {
            foreach (var keyspace in await _admin.Keyspaces.ListAsync(cancellationToken).ConfigureAwait(false))
                Add(keyspace.Name, RangesOf(keyspace.Id));
        }

        return plans;

        void Add(string? keyspace, List<Range> ranges)
        {
            if (SitePlan.Of([.. rules[(ranges[0].Start, ranges[0].End)]]) is { } plan)
                plans.Add(plan with { Keyspace = keyspace });
        }
    }

    /// <summary>
    /// Replaces the plan of the cluster or of a keyspace. Replicas, leaders and PD move after the call has returned.
    /// </summary>
    /// <exception cref="InvalidRequestException">
    /// The stores can't satisfy the plan, or the keyspace doesn't exist.
    /// </exception>
    /// <exception cref="ServerErrorException">The plan contradicts other placement rules.</exception>
    /// <exception cref="UndeterminedException">PD did not respond in time.</exception>
    public async Task SetAsync(SitePlan plan, CancellationToken cancellationToken = default)
    {
        var stores = (await _admin.Stores.ListAsync(cancellationToken).ConfigureAwait(false)).Where(s =>
            s.State == StoreState.Up
        );
        if (
            plan.CheckFeasible(
                stores.CountBy(s => Sites.Of(s.Labels)).Where(site => site.Key.Length > 0).ToDictionary()
            ) is
            { } reason
        )
            throw new InvalidRequestException(reason);
        await ReplaceAsync(plan.Keyspace, plan, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Removes the plan of a keyspace, or that of the cluster if <paramref name="keyspace"/> is null.
    /// </summary>
    /// <exception cref="InvalidRequestException">There is no such plan.</exception>
    /// <exception cref="UndeterminedException">PD did not respond in time.</exception>
    public Task RemoveAsync(string? keyspace, CancellationToken cancellationToken = default) =>
        ReplaceAsync(keyspace, null, cancellationToken);

    private static List<Range> RangesOf(uint? keyspace)
    {
        return keyspace is { } id
            ? [Of("raw", new RawKeySpace(APIVersion.V2, new(id))), Of("txn", new TxnKeySpace(APIVersion.V2, new(id)))]
            : [new Range("", ByteString.Empty, ByteString.Empty)];

        Range Of(string kind, KeySpace keys) =>
            new($".{kind}.", keys.ToRegionKey(keys.ToRequestStart([])), keys.ToRegionKey(keys.ToRequestEnd([])));
    }

    private async Task ReplaceAsync(string? keyspace, SitePlan? plan, CancellationToken cancellationToken)
    {
        if (keyspace == KeyspaceKeys.NoKeyspace)
            throw new InvalidRequestException("keys without a keyspace follow the cluster's plan: name no keyspace");
        KeyspaceInfo? found = null;
        if (keyspace is not null)
            found = await _admin.Keyspaces.GetAsync(keyspace, cancellationToken).ConfigureAwait(false)
                ?? throw new InvalidRequestException($"there is no keyspace {keyspace}");
        var ranges = RangesOf(found?.Id);
        var known = await RulesAsync(cancellationToken).ConfigureAwait(false);
        List<PlacementRuleChanged> changes =
        [
            .. ranges
                .SelectMany(r => known[(r.Start, r.End)])
                .Select(rule => new PlacementRuleChanged { Rule = rule, Removed = true }),
            .. ranges
                .SelectMany(r => plan?.ToRules(keyspace + r.Name, r.Start, r.End) ?? [])
                .Select(rule => new PlacementRuleChanged { Rule = rule }),
        ];
        if (changes.Count == 0)
            throw new InvalidRequestException(
                $"{(keyspace is null ? "the cluster" : $"keyspace {keyspace}")} has no plan for sites"
            );
        await _admin.Rules.ChangeAsync(changes, cancellationToken).ConfigureAwait(false);
    }

    private async Task<ILookup<(ByteString Start, ByteString End), PlacementRule>> RulesAsync(
        CancellationToken cancellationToken
    ) =>
        (await _admin.Rules.ListAsync(cancellationToken).ConfigureAwait(false))
            .Select(r => r.Status.Rule)
            .Where(SitePlan.Owns)
            .ToLookup(rule => (rule.StartKey, rule.EndKey));

    private sealed record Range(string Name, ByteString Start, ByteString End);
}
