using System.Collections;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using TiKvActors.Placement.Schedulers;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement.Tests;

/// <summary>
/// Creates requests of every type for PD. Their ids, keys and names come from small sets, so that many of them pass
/// PD's first checks and meet what earlier ones have left. Any field can be missing, 0 or huge.
/// </summary>
/// <param name="regions">The regions that PD knows. Requests name them, and report changed copies.</param>
internal sealed class RandomRequests(Random random, RegionTable regions)
{
    public const int Stores = 6;
    private const int MaxDepth = 4;

    private static readonly MessageDescriptor[] _types =
    [
        .. typeof(IPdRequest)
            .Assembly.GetTypes()
            .Where(t => t.IsClass && t.IsAssignableTo(typeof(IPdRequest)))
            .OrderBy(t => t.FullName)
            .Select(t => ((IMessage)Activator.CreateInstance(t)!).Descriptor),
    ];

    /// <summary>The requests that change the most.</summary>
    private static readonly MessageDescriptor[] _frequent =
    [
        RegionHeartbeatRequest.Descriptor,
        ReportBatchSplitRequest.Descriptor,
        AddOperatorRequest.Descriptor,
        PutStoreRequest.Descriptor,
        ChangeSettingRequest.Descriptor,
        ChangeSchedulerRequest.Descriptor,
        ChangePlacementRuleRequest.Descriptor,
    ];

    private static readonly string[] _names =
    [
        .. SchedulerTable.Names,
        .. SchedulingSettings.OfPd.Select(s => s.Name),
        .. SchedulingSettings.OfStore.Select(s => s.Name),
        SchedulingSettings.MaxReplicas,
        "label.zone",
        "label.",
        "a",
    ];

    private static readonly string[] _texts =
    [
        "",
        "a",
        "b",
        "zone",
        "zone,host",
        "0",
        "1",
        "2",
        "-1",
        "1e-320",
        "1e308",
        "NaN",
        "2147483647",
        "0s",
        "1m",
        "1h30m",
        "0.0001ms",
        "999999d",
        "99999999999999999999h",
        "1MiB",
        "4294967295GiB",
        "off",
        "gc_worker",
        "default",
    ];

    private static readonly ulong[] _extremes = [int.MaxValue, uint.MaxValue, long.MaxValue, ulong.MaxValue];

    public IPdRequest Next()
    {
        var type = Pick(OneIn(2) ? _types : _frequent);
        var request = OneIn(30) ? Filled.Message(type, random) : Message(type, 0);
        if (request is RegionHeartbeatRequest { Region.Peers: { Count: > 0 } peers } heartbeat && !OneIn(10))
            heartbeat.Leader = Pick(peers).Clone();
        return (IPdRequest)(OneIn(10) ? Damage(request) : request);
    }

    public IMessage Message(MessageDescriptor type, int depth)
    {
        if (type == Region.Descriptor && regions.Count > 0 && !OneIn(8))
            return ChangedRegion();
        var message = (IMessage)Activator.CreateInstance(type.ClrType)!;
        foreach (var field in type.Fields.InDeclarationOrder().Where(f => !f.IsMap && depth < MaxDepth))
        {
            if (field.IsRepeated)
                for (var i = random.Next(4); i > 0; i--)
                    ((IList)field.Accessor.GetValue(message)).Add(Value(field, depth));
            else if (
                !OneIn(field.FieldType == FieldType.Message || field.Name is "region_id" or "name" or "id" ? 8 : 2)
            )
                field.Accessor.SetValue(message, Value(field, depth));
        }

        return message;
    }

    /// <summary>Returns the request with damaged bytes, or as it is if these are no message any more.</summary>
    private IMessage Damage(IMessage request)
    {
        try
        {
            return request.Descriptor.Parser.ParseFrom(new Mutations(random, [request.ToByteArray()]).Next());
        }
        catch (InvalidProtocolBufferException)
        {
            return request;
        }
    }

    private Region ChangedRegion()
    {
        var region = KnownRegion().Clone();
        region.RegionEpoch ??= new RegionEpoch();
        region.RegionEpoch.Version += (ulong)random.Next(2);
        region.RegionEpoch.ConfVer += (ulong)random.Next(2);
        if (OneIn(2))
        {
            region.StartKey = Key();
            region.EndKey = Key();
        }
        if (OneIn(3))
            region.Id = (ulong)random.Next(30);
        if (OneIn(5))
            region.Peers.Add(
                new Peer
                {
                    Id = (ulong)random.Next(100),
                    StoreId = Number(),
                    Role = (PeerRole)random.Next(2),
                }
            );
        if (OneIn(8) && region.Peers.Count > 0)
            region.Peers.Remove(Pick(region.Peers));
        if (OneIn(8) && region.Peers.Count > 0)
            Pick(region.Peers).Role = (PeerRole)random.Next(5);
        if (OneIn(30))
            region.RegionEpoch = null;
        return region;
    }

    private object Value(FieldDescriptor field, int depth) =>
        field.FieldType switch
        {
            FieldType.Message => Message(field.MessageType, depth + 1),
            FieldType.Enum => Enum.ToObject(
                field.EnumType.ClrType,
                OneIn(20) ? 99 : Pick(field.EnumType.Values).Number
            ),
            FieldType.Bytes => Key(),
            FieldType.String when field.Name == "name" => Pick(_names),
            FieldType.String when field.Name == "address" && !OneIn(4) => $"host:{Number()}",
            FieldType.String => Pick(_texts),
            FieldType.Bool => true,
            FieldType.UInt64 when field.Name.Contains("region") && regions.Count > 0 && !OneIn(8) => KnownRegion().Id,
            FieldType.UInt64 or FieldType.Fixed64 => Number(),
            FieldType.UInt32 => (uint)Number(),
            FieldType.Int64 => (long)Number(),
            FieldType.Int32 => (int)Number(),
            FieldType.Double => OneIn(4) ? double.NaN : Number(),
            var type => throw new NotSupportedException($"{field.FullName}: {type}"),
        };

    private Region KnownRegion() => regions.All.ElementAt(random.Next(regions.Count)).Region;

    private ulong Number() => OneIn(20) ? Pick(_extremes) : (ulong)random.Next(Stores + 2);

    private ByteString Key() => OneIn(5) ? ByteString.Empty : ByteString.CopyFrom((byte)('a' + random.Next(12)));

    private bool OneIn(int count) => random.Next(count) == 0;

    private T Pick<T>(IList<T> items) => items[random.Next(items.Count)];
}
