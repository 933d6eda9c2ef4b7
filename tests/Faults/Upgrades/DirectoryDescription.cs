using System.Text;
using Google.Protobuf;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Stores;
using TiKvActors.Cluster.Meta;
using TiKvActors.Node.Access;
using TiKvActors.Placement;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Serialization;
using TiKvActors.Regions;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Meta;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Faults.Upgrades;

/// <summary>
/// Describes what this build reads from the directory of a stopped PD node. A running node would hide some losses: it
/// ignores hint files that it can't read, and PD forms new copysets.
/// </summary>
internal static class DirectoryDescription
{
    public static string Of(string directory)
    {
        using var engines = StoreEngines.Open(directory);
        using var snapshot = engines.Data.NewSnapshot();
        using var hasher = new ReplicaHasher(engines.Data, APIVersion.V2, new MonotonicClock(TimeProvider.System));
        var text = new StringBuilder();
        Add("identity", engines.Ident);
        Add("meta", engines.MetaMembership);
        Add("members", MemberCache.Peek(directory));
        Add("stores", new KnownStores { Stores = { StoreAddressFile.Load(directory).Read() } });
        Add("witness", engines.LostWriteDetector.ToSaved());
        Add("access", new PolicyFile(directory).Read());
        foreach (var state in engines.Data.ReadRegionStates())
        {
            Add("region", state);
            Add("applied", snapshot.ReadApplyState(state.Region.Id));
            if (state is not { State: PeerState.Normal, Region.Id: not MetaRegion.Id })
                continue;
            // Replicas on nodes of different releases must compute the same hash.
            var now = (ulong)DateTimeOffset.UtcNow.ToUnixTimeSeconds();
            var hash = hasher.Begin(new ApplyEffect.HashWanted(0, state.Region, new() { ExpiredAt = now }));
            Add("hash", hash().Hash);
        }

        var pd = ReplayPd(new MetaSnapshotView(snapshot));
        foreach (var field in PlacementSnapshot.Descriptor.Fields.InFieldNumberOrder())
        {
            var value = field.Accessor.GetValue(pd);
            if (!Equals(value, field.Accessor.GetValue(new PlacementSnapshot())))
                Add($"pd.{field.Name}", value);
        }

        return text.ToString();

        void Add(string name, object? value) => text.Append($"{name} {value ?? "none"}\n");
    }

    private static PlacementSnapshot ReplayPd(MetaSnapshotView rows)
    {
        const string Id = PdSettings.PersistenceId;
        var state = new PdState(new PdConfig(InitialStores: 1, APIVersion.V2), ByteString.CopyFromUtf8("reader"));
        var saved = rows.SnapshotsOf(Id).Entries.LastOrDefault()?.SequenceNr ?? 0;
        if (rows.Read(MetaRegion.Snapshot(Id, saved), MetaSnapshot.Parser) is { } snapshot)
            state.Restore(PlacementSnapshot.Parser.ParseFrom(snapshot.Payload));
        for (var number = saved + 1; number <= rows.HeadOf(Id).Highest; number++)
        {
            var stored = rows.Read(MetaRegion.Event(Id, number), MetaEvent.Parser)!;
            state.Apply(Manifests.MessageOf(stored.SerializerManifest).Parse(stored.Payload.ToByteArray()));
        }

        return state.ToSnapshot();
    }
}
