using Akka.Actor;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage;

namespace TiKvActors.Actors.Tests.Harness;

/// <summary>Looks at the members of the meta group on nodes.</summary>
internal static class MetaMembers
{
    public static Task<IActorRef> PeerAsync(TestNode node) =>
        node
            .System.ActorSelection($"/user/tikv/meta/region-{MetaRegion.Id}-{node.Number}")
            .ResolveOne(TimeSpan.FromSeconds(5));

    /// <summary>Returns the status of the node's member of the group; null while it does not run.</summary>
    public static async Task<PeerStatus?> StatusAsync(TestNode node)
    {
        try
        {
            var peer = await PeerAsync(node);
            return await peer.Ask<PeerStatus>(PeerMessage.GetStatus.Instance, TimeSpan.FromSeconds(5));
        }
        catch (Exception e) when (e is ActorNotFoundException or AskTimeoutException)
        {
            return null;
        }
    }

    public static Task<TestNode> LeaderAsync(IEnumerable<TestNode> nodes) =>
        Eventually.NotNullAsync(
            async () =>
            {
                foreach (var node in nodes)
                {
                    if (await StatusAsync(node) is { } status && status.Leader?.Id == status.Self.Id)
                        return node;
                }

                return null;
            },
            "a member leads"
        );

    public static Task AllAreEqualAsync(IEnumerable<TestNode> nodes) =>
        Eventually.TrueAsync(
            () =>
            {
                var rows = nodes.Select(Rows).ToList();
                return rows[0] is not null && rows.All(r => r == rows[0]);
            },
            "all members have the same rows at the same applied index"
        );

    private static string? Rows(TestNode node)
    {
        if (node.Tikv.Engines is not { } engines)
            return null;
        using var snapshot = engines.Data.NewSnapshot();
        if (snapshot.ReadRegionState(MetaRegion.Id) is not { State: PeerState.Normal })
            return null;
        var text = new System.Text.StringBuilder($"{snapshot.ReadApplyState(MetaRegion.Id)!.AppliedIndex}");
        using var cursor = snapshot.OpenCursor(ColumnFamily.Meta, [], []);
        for (cursor.SeekToFirst(); cursor.Valid; cursor.Next())
            text.Append(Convert.ToHexString(cursor.Key))
                .Append('=')
                .Append(Convert.ToHexString(cursor.Value))
                .Append(' ');
        return text.ToString();
    }
}
