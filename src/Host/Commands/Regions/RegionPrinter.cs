using System.Globalization;
using System.Text.Json;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Metapb;
using RegionInfo = TiKvActors.Client.Admin.RegionInfo;

namespace TiKvActors.Host.Commands.Regions;

/// <summary>
/// Prints regions as a table, in detail or as JSON. Boundaries are shown as the user keys that <c>raw</c>, <c>txn</c>
/// and <c>ctl region split</c> take; those between keyspaces as the keys in requests.
/// </summary>
internal static class RegionPrinter
{
    public delegate string KeyFormat(ReadOnlySpan<byte> key);

    public static void Table(Output output, IEnumerable<RegionInfo> regions, KeyFormat format) =>
        output.Table(
            [
                "region",
                "keyspace",
                "start",
                "end",
                "size",
                "writes",
                "reads",
                "leader",
                "peers (store/peer)",
                "problems",
            ],
            regions.Select(r =>
                new[]
                {
                    $"{r.Region.Id}",
                    Keyspace(r),
                    Boundary(r.StartKey, "first", format),
                    Boundary(r.EndKey, "last", format),
                    r.Status?.Statistics is { } s ? Sizes.Text(s.ApproximateSize) : "-",
                    Rate(r, s => s.WriteRequests),
                    Rate(r, s => s.ReadRequests),
                    Leader(r),
                    Peers(r.Region),
                    Problems(r),
                }
            )
        );

    /// <summary>Prints only the keys and the peers.</summary>
    public static void Ranges(Output output, IEnumerable<RegionInfo> regions, KeyFormat format) =>
        output.Table(
            ["region", "keyspace", "start", "end", "peers (store/peer)"],
            regions.Select(r =>
                new[]
                {
                    r.Region.Id == 0 ? "-" : $"{r.Region.Id}",
                    Keyspace(r),
                    Boundary(r.StartKey, "first", format),
                    Boundary(r.EndKey, "last", format),
                    r.Region.Peers.Count == 0 ? "-" : Peers(r.Region),
                }
            )
        );

    public static void Details(Output output, RegionInfo region, KeyFormat format)
    {
        output.Line($"region  {region.Region.Id}");
        output.Line($"keys    {Keyspace(region)}");
        output.Line($"start   {Boundary(region.StartKey, "first", format)}");
        output.Line($"end     {Boundary(region.EndKey, "last", format)}");
        output.Line($"epoch   {Epoch(region.Region)}");
        output.Line($"leader  {Leader(region)}");
        output.Line($"peers   {Peers(region.Region)}");
        if (region.Status is not { } status)
            return;
        output.Line(
            $"size    {Sizes.Text(status.Statistics?.ApproximateSize ?? 0)}, "
                + $"about {status.Statistics?.ApproximateKeys ?? 0} keys"
        );
        output.Line($"load    {Rate(region, s => s.WriteRequests)} writes, {Rate(region, s => s.ReadRequests)} reads");
        output.Line($"state   {Problems(region)}");
    }

    public static void Json(Output output, RegionInfo region, KeyFormat format) =>
        output.JsonLine(json => Write(json, region, format));

    public static void Write(Utf8JsonWriter json, RegionInfo region, KeyFormat format)
    {
        json.WriteStartObject();
        json.WriteNumber("id", region.Region.Id);
        if (region.Keyspace is { } keyspace)
        {
            json.WriteNumber("keyspace", keyspace.Id.Value);
            json.WriteString("keys", keyspace.Keys.ToString().ToLowerInvariant());
        }

        json.WriteString("start", format(region.StartKey));
        json.WriteString("end", format(region.EndKey));
        json.WriteNumber("confVer", region.Region.RegionEpoch.ConfVer);
        json.WriteNumber("version", region.Region.RegionEpoch.Version);
        if (region.Leader is { } leader)
            json.WriteNumber("leaderStore", leader.StoreId);
        json.WriteObjects("peers", region.Region.Peers, peer =>
        {
            json.WriteNumber("id", peer.Id);
            json.WriteNumber("store", peer.StoreId);
            json.WriteString("role", peer.Role.ToString());
        });
        if (region.Status is { } status)
        {
            json.WriteNumber("size", status.Statistics?.ApproximateSize ?? 0);
            json.WriteNumber("keyCount", status.Statistics?.ApproximateKeys ?? 0);
            json.WriteNumber("writesPerSecond", PerSecond(region, s => s.WriteRequests));
            json.WriteNumber("readsPerSecond", PerSecond(region, s => s.ReadRequests));
            json.WriteArray("problems", status.Problems, problem => json.WriteStringValue(EnumNames.Of(problem)));
        }

        json.WriteEndObject();
    }

    private static string Rate(RegionInfo region, Func<RegionStatistics, ulong> count) =>
        string.Create(CultureInfo.InvariantCulture, $"{PerSecond(region, count):0.#}/s");

    public static double PerSecond(RegionInfo region, Func<RegionStatistics, ulong> count) =>
        region.Status?.Statistics is { Millis: > 0 } load ? count(load) * 1000.0 / load.Millis : 0;

    private static string Problems(RegionInfo region) =>
        region.Status is { Problems.Count: > 0 } status ? string.Join(", ", status.Problems.Select(EnumNames.Of)) : "-";

    public static string Keyspace(RegionInfo region) =>
        region.Keyspace is { } keyspace ? $"{keyspace.Id} {keyspace.Keys.ToString().ToLowerInvariant()}" : "-";

    public static string Boundary(byte[] key, string unbounded, KeyFormat format) =>
        key.Length == 0 ? $"({unbounded})" : format(key);

    private static string Epoch(Region region) => $"{region.RegionEpoch.ConfVer}, {region.RegionEpoch.Version}";

    private static string Leader(RegionInfo region) =>
        region.Leader is { } leader ? $"store {leader.StoreId}" : "unknown";

    private static string Peers(Region region) =>
        string.Join(
            "  ",
            region.Peers.Select(p => $"{p.StoreId}/{p.Id}" + (p.Role == PeerRole.Voter ? "" : $" {p.Role}"))
        );
}
