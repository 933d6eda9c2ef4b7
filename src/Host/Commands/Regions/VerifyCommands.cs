using System.CommandLine;
using System.Globalization;
using Google.Protobuf;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using Verdict = TiKvActors.Protocol.RegionVerification.Types.Verdict;

namespace TiKvActors.Host.Commands.Regions;

/// <summary>
/// The commands <c>tkv ctl region verify</c> and <c>replace-replica</c>, which find and repair replicas that differ.
/// </summary>
internal static class VerifyCommands
{
    private static readonly TimeSpan _progressInterval = TimeSpan.FromSeconds(10);

    public static Command Verify(CommonOptions common)
    {
        var ids = new Argument<ulong[]>("ID")
        {
            Description = "Ids of the regions, as 'list' shows them; all regions if there is none",
            Arity = ArgumentArity.ZeroOrMore,
        };
        var command = new Command(
            "verify",
            "Compare the replicas of regions\n\n"
                + "The exit status is 1 unless all are equal, 3 if a region does not exist.\n\n"
                + "All replicas of a region hash their rows at the same entry of its log. The region keeps "
                + "serving.\n\n"
                + "Example: tkv ctl region verify 4"
        )
        {
            ids,
        };
        return common.WithExitCode(command, async (tikv, parsed, output, cancellation) =>
        {
            var named = parsed.GetValue(ids) ?? [];
            foreach (var id in named)
                await RegionCommand.FindAsync(tikv.Admin, id, cancellation);
            var all =
                named.Length > 0
                    ? null
                    : (await tikv.Admin.Regions.ListAsync(cancellation)).Select(r => r.Region).ToList();
            var regions = all is null ? named : [.. all.Select(r => r.Id)];
            var verdicts = await VerifyAsync(tikv.Admin, regions, showsEqual: named.Length > 0, output, cancellation);
            if (!output.Json)
                output.Line(Summary(verdicts));
            if (verdicts.Contains(Verdict.Different))
            {
                output.Alert(
                    "The replica that differs may be the only right one. "
                        + "Choose which ones go: tkv ctl region replace-replica ID STORE "
                        + "(docs/operating/recovery.md)"
                );
            }

            if (all is not null && !CoverAllKeys(all))
            {
                output.Alert("Some keys were not verified, because no leader has reported their regions to PD");
                return ExitCode.Failed;
            }

            return verdicts.TrueForAll(v => v == Verdict.Equal) ? ExitCode.Done : ExitCode.Failed;
        });
    }

    public static Command ReplaceReplica(CommonOptions common)
    {
        var id = RegionCommand.Id();
        var stores = NodeReference.Arguments("The stores whose replicas are deleted", ArgumentArity.OneOrMore);
        var command = new Command(
            "replace-replica",
            "Replace replicas of a region by copies of one that stays\n\n"
                + "The exit status is 3 if the region does not exist.\n\n"
                + "What only these replicas have is lost. Name all wrong ones at once, so that none of them is "
                + "copied.\n\n"
                + "Example: tkv ctl region replace-replica 4 2"
        )
        {
            id,
            stores,
        };
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var regionId = parsed.GetRequiredValue(id);
            await RegionCommand.FindAsync(admin, regionId, cancellation);
            var found = await NodeReference.FindStoresAsync(parsed.GetRequiredValue(stores), admin, cancellation);
            await admin.Regions.ReplaceReplicasAsync(regionId, [.. found.Select(s => s.Store.Id)], cancellation);
            output.Message(
                $"PD replaces the replicas on {string.Join(" and ", found.Select(NodeReference.Describe))}; "
                    + $"'tkv ctl region why {regionId}' shows the progress"
            );
        });
    }

    /// <param name="regions">In key order.</param>
    private static bool CoverAllKeys(List<Protocol.Metapb.Region> regions) =>
        regions.Count > 0
        && regions
            .Select(r => r.StartKey)
            .Append(ByteString.Empty)
            .SequenceEqual(regions.Select(r => r.EndKey).Prepend(ByteString.Empty));

    private static async Task<List<Verdict>> VerifyAsync(
        AdminApi admin,
        ulong[] regions,
        bool showsEqual,
        Output output,
        CancellationToken cancellation
    )
    {
        var verdicts = new List<Verdict>();
        var toldAt = TimeProvider.System.GetTimestamp();
        foreach (var id in regions)
        {
            var result = await VerifyIfExistsAsync(admin, id, cancellation);
            verdicts.Add(result?.Verdict ?? Verdict.Incomplete);
            if (result is null)
                output.Message($"region {id} has merged into another one meanwhile");
            else if (output.Json)
                Json(output, result);
            else if (showsEqual || result.Verdict != Verdict.Equal)
                Print(output, result);
            if (TimeProvider.System.GetElapsedTime(toldAt) >= _progressInterval)
            {
                output.Message($"{verdicts.Count} of {regions.Length} regions verified");
                toldAt = TimeProvider.System.GetTimestamp();
            }

            output.Flush();
        }

        return verdicts;
    }

    private static async Task<RegionVerification?> VerifyIfExistsAsync(
        AdminApi admin,
        ulong id,
        CancellationToken cancellation
    ) =>
        await admin.Regions.GetAsync(id, cancellation) is null
            ? null
            : await admin.Regions.VerifyAsync(id, cancellation);

    private static string Summary(List<Verdict> verdicts) =>
        $"{Plurals.Count(verdicts.Count, "region")} verified: "
        + string.Join(
            ", ",
            verdicts.CountBy(v => v).OrderBy(c => c.Key).Select(c => $"{c.Value} {EnumNames.Of(c.Key)}")
        );

    private static void Print(Output output, RegionVerification result)
    {
        output.Line($"region {result.Region.Id}: {EnumNames.Of(result.Verdict)}");
        output.Table(
            ["  store", "peer", "hash", "rows", "bytes", "problem"],
            result.Replicas.Select(r =>
                (string[])
                    [
                        $"  {r.Peer.StoreId}",
                        $"{r.Peer.Id}",
                        .. r.Problem.Length == 0
                            ? new[] { Hex(r.Hash), $"{r.Rows}", $"{r.Size}", "-" }
                            : ["-", "-", "-", r.Problem],
                    ]
            )
        );
    }

    private static void Json(Output output, RegionVerification result) =>
        output.JsonObject(json =>
        {
            json.WriteNumber("id", result.Region.Id);
            json.WriteString("verdict", EnumNames.Of(result.Verdict));
            json.WriteNumber("index", result.Index);
            json.WriteObjects("replicas", result.Replicas, replica =>
            {
                json.WriteNumber("store", replica.Peer.StoreId);
                json.WriteNumber("peer", replica.Peer.Id);
                if (replica.Problem.Length > 0)
                {
                    json.WriteString("problem", replica.Problem);
                }
                else
                {
                    json.WriteString("hash", Hex(replica.Hash));
                    json.WriteNumber("rows", replica.Rows);
                    json.WriteNumber("size", replica.Size);
                }
            });
        });

    private static string Hex(ulong hash) => hash.ToString("x16", CultureInfo.InvariantCulture);
}
