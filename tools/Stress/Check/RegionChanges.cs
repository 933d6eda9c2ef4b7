using TiKvActors.Client.Admin;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using Verdict = TiKvActors.Protocol.RegionVerification.Types.Verdict;

namespace TiKvActors.Stress.Check;

/// <summary>
/// Changes the regions with the clients' keys, so that nodes exchange snapshots and administrative commands. Unlike
/// those of <see cref="Nemesis"/>, each change must succeed.
/// </summary>
internal sealed class RegionChanges(AdminApi admin, CheckOptions options, CancellationToken cancellation)
{
    private readonly byte[] _first = CheckLoad.Key(0);
    private readonly byte[] _middle = CheckLoad.Key(options.Keys / 2);

    /// <summary>Splits off half of the keys. The store gets a new replica of them, and becomes their leader.</summary>
    public async Task SplitOntoAsync(string storeAddress)
    {
        var stores = await admin.Stores.ListAsync(cancellation);
        var target = stores.Single(s => s.Address == storeAddress).Id;
        await ClusterWaiter.UntilAsync(
            "the regions are split",
            async () =>
            {
                var end = CheckLoad.Key(options.Keys);
                await admin.Regions.SplitAsync([_first, _middle, end], options.Workload, cancellation);
                return [];
            },
            cancellation
        );
        await ChangeAsync(
            $"store {target} has lost its replica",
            region => region is not null && !HasPeer(region, target),
            region => MoveAsync(region, target, stores.MinBy(s => HasPeer(region, s.Id))!.Id)
        );
        await ChangeAsync(
            $"store {target} leads a new replica",
            region => region?.Leader?.StoreId == target,
            region =>
                HasPeer(region, target)
                    ? admin.Scheduling.TransferLeaderAsync(region.Region.Id, target, cancellation)
                    : MoveAsync(region, region.Region.Peers[0].StoreId, target)
        );
    }

    /// <summary>Merges the two halves again.</summary>
    public Task MergeAsync() =>
        ChangeAsync(
            "the regions have merged",
            region => region is null,
            async region =>
            {
                if (await FindAsync(_first) is { } target)
                    await admin.Scheduling.MergeRegionAsync(region.Region.Id, target.Region.Id, cancellation);
            }
        );

    /// <summary>Checks that the replicas of each region compute the same hash.</summary>
    public Task VerifyAsync() =>
        ClusterWaiter.UntilAsync(
            "all replicas are compared",
            async () =>
            {
                foreach (var region in await admin.Regions.ListAsync(cancellation))
                {
                    var result = await admin.Regions.VerifyAsync(region.Region.Id, cancellation);
                    if (result.Verdict == Verdict.Different)
                        throw new CommandException(ExitCode.Failed, $"the replicas of a region differ: {result}");
                    if (result.Verdict != Verdict.Equal)
                        return [$"{result}"];
                }

                return [];
            },
            cancellation
        );

    private static bool HasPeer(RegionInfo region, ulong store) => region.Region.Peers.Any(p => p.StoreId == store);

    private Task<Operator> MoveAsync(RegionInfo region, ulong from, ulong to) =>
        admin.Scheduling.MovePeerAsync(region.Region.Id, from, to, cancellation);

    /// <summary>Starts operators for the second half until it reaches a state. PD's balancers may interfere.</summary>
    private Task ChangeAsync(string goal, Predicate<RegionInfo?> isDone, Func<RegionInfo, Task> startOperator) =>
        ClusterWaiter.UntilAsync(
            goal,
            async () =>
            {
                var operators = await admin.Scheduling.ListOperatorsAsync(cancellationToken: cancellation);
                var region = await FindAsync(_middle);
                if (isDone(region))
                    return [];
                if (region is null)
                    return ["PD doesn't know the region"];
                if (operators.FirstOrDefault(o => o.RegionId == region.Region.Id) is { } running)
                    return [$"the operator {running} is running"];
                await startOperator(region);
                return [$"the region is {region.Region}"];
            },
            cancellation
        );

    private async Task<RegionInfo?> FindAsync(byte[] startKey)
    {
        var regions = await admin.Regions.ListAsync(cancellation);
        return regions.FirstOrDefault(r =>
            r.Keyspace == (KeyspaceId.Default, options.Workload) && r.StartKey.SequenceEqual(startKey)
        );
    }
}
