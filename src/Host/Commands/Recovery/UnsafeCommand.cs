using System.CommandLine;
using System.Globalization;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Commands.Regions;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Common;
using RegionInfo = TiKvActors.Client.Admin.RegionInfo;

namespace TiKvActors.Host.Commands.Recovery;

/// <summary>The commands <c>tkv ctl unsafe …</c>, which can lose data. They ask before each step.</summary>
internal static class UnsafeCommand
{
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(500);

    public static Command Create(CommonOptions common, KeyNotation keys) =>
        new(
            "unsafe",
            "Recover from the loss of a majority, which can lose data\n\n" + "Example: tkv ctl unsafe recover 4 5"
        )
        {
            Recover(common, keys),
            ResetPdCommand.Create(common),
        };

    private static Command Recover(CommonOptions common, KeyNotation keys)
    {
        var stores = NodeReference.Arguments("The stores that are permanently destroyed", ArgumentArity.OneOrMore);
        var command = new Command(
            "recover",
            "Recover regions that lost the majority of their replicas with destroyed stores\n\n"
                + "The remaining replicas continue alone, even learners. "
                + "Writes that only the destroyed stores had are lost.\n"
                + "The command shows what it would do and asks first. It can be interrupted and repeated.\n"
                + "It fails if it makes no progress for the time of --timeout.\n\n"
                + "Example: tkv ctl unsafe recover 4 5"
        )
        {
            stores,
            Confirmation.Yes,
        };
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var recovery = new Recovery(
                admin,
                output,
                await NodeReference.FindStoresAsync(parsed.GetRequiredValue(stores), admin, cancellation),
                common.Timeout(parsed),
                cancellation
            );
            await recovery.RunAsync(
                request => Confirmation.RequireAsync(parsed, output, request, cancellation),
                bytes => keys.Format(parsed, bytes)
            );
        });
    }

    /// <param name="timeout">How long to wait for the next sign of progress.</param>
    private sealed class Recovery(
        AdminApi admin,
        Output output,
        Protocol.StoreStatus[] destroyed,
        TimeSpan timeout,
        CancellationToken cancellation
    )
    {
        private readonly ulong[] _storeIds = [.. destroyed.Select(status => status.Store.Id)];
        private readonly SortedDictionary<ulong, RegionInfo> _recovered = [];

        public async Task RunAsync(Func<string, Task> confirm, RegionPrinter.KeyFormat format)
        {
            var stores = string.Join(" and ", destroyed.Select(NodeReference.Describe));
            var found = await UntilAsync(isConfirmed: false, fills: false, now => now.WaitsForStores.Count == 0);
            Show(found, format);
            if (found.Regions.Count + found.LostRanges.Count == 0)
            {
                // Regions that have just been recovered, or lost only one replica, may still have to elect a leader.
                await UntilAsync(isConfirmed: false, fills: false, now =>
                    now is { WaitsForStores.Count: 0, WithoutLeader: 0 }
                );
                End([], format);
                output.Message(
                    "no region lacks a majority. To remove a destroyed store, use tkv ctl store remove ID --force"
                );
                return;
            }

            await confirm($"{char.ToUpperInvariant(stores[0])}{stores[1..]} can never return.");
            var told = found.LostRanges.Count;
            found = await UntilAsync(isConfirmed: true, fills: false, now =>
                now is { WaitsForStores.Count: 0, Regions.Count: 0, WithoutLeader: 0 }
            );
            var lost = found.LostRanges;
            if (lost.Count > 0)
            {
                // The recovered regions may have covered some of the ranges.
                if (lost.Count != told)
                    Show(found, format);
                await confirm(
                    $"{Plurals.Count(lost.Count, "empty region")} will be created for the keys without any replica."
                );
                await UntilAsync(isConfirmed: true, fills: true, now =>
                    now is { WaitsForStores.Count: 0, Regions.Count: 0, WithoutLeader: 0, LostRanges.Count: 0 }
                );
            }

            End(lost, format);
            output.Message("PD now adds the missing replicas; 'tkv ctl region check' shows the progress");
        }

        private async Task<UnsafeRecoveryStatus> UntilAsync(
            bool isConfirmed,
            bool fills,
            Func<UnsafeRecoveryStatus, bool> isDone
        )
        {
            var told = "";
            var progress = new StallDetector(timeout, TimeProvider.System);
            while (true)
            {
                var now = await admin.Regions.RecoverAsync(_storeIds, isConfirmed, fills, cancellation);
                foreach (var region in isConfirmed ? now.Regions : [])
                    _recovered.TryAdd(region.Region.Id, region);
                if (isDone(now))
                    return now;
                var text = Describe(now, fills);
                if (text != told)
                {
                    told = text;
                    output.Message(text);
                    output.Flush();
                }

                if (
                    progress.HasStalled(
                        now.WaitsForStores.Count,
                        now.Regions.Count,
                        now.LostRanges.Count,
                        now.WithoutLeader
                    )
                )
                    throw new CommandException(
                        ExitCode.Failed,
                        $"no progress for {timeout.TotalSeconds:0} s: {told}. Repeat the command to continue"
                    );
                await Task.Delay(_pollInterval, cancellation);
            }
        }

        private static string Describe(UnsafeRecoveryStatus now, bool fills) =>
            now.WaitsForStores.Count > 0
                ? $"waiting for the regions of store {string.Join(", ", now.WaitsForStores)}"
                : $"{Plurals.Count(now.Regions.Count, "region")} without a majority, "
                    + $"{now.WithoutLeader} more without a leader"
                    + (fills ? $", {Plurals.Count(now.LostRanges.Count, "empty region")} to create" : "");

        private void Show(UnsafeRecoveryStatus found, RegionPrinter.KeyFormat format)
        {
            if (found.Regions.Count > 0)
            {
                output.Message(
                    $"{Plurals.Count(found.Regions.Count, "region")} lost the majority of the replicas, "
                        + "and can continue without them. The last writes may be lost:"
                );
                Show(found.Regions, format);
                ShowLoss(found);
            }

            if (found.LostRanges.Count > 0)
            {
                output.Message(
                    $"{Plurals.Count(found.LostRanges.Count, "key range")} without any replica. The data is lost. "
                        + "The keys can't be used until they have new regions:"
                );
                Show(found.LostRanges, format);
            }
        }

        private void ShowLoss(UnsafeRecoveryStatus found)
        {
            var inherited = found.Regions.Count(r =>
                r.Region.Peers.All(p =>
                    p.Role == Protocol.Metapb.PeerRole.Learner || found.LastHeard.ContainsKey(p.StoreId)
                )
            );
            if (inherited > 0)
                output.Message(
                    $"A learner's copy takes over in {Plurals.Count(inherited, "region")}, "
                        + "because no voter is left."
                );
            output.Message(
                "Writes are lost from about a second before the remaining replicas last heard from their leader's "
                    + "store, or from earlier if they were catching up:"
            );
            foreach (var (store, time) in found.LastHeard.OrderBy(heard => heard.Key))
                output.Message($"  store {store}: {time?.ToString("u", CultureInfo.InvariantCulture) ?? "unknown"}");
        }

        private void Show(IReadOnlyList<RegionInfo> regions, RegionPrinter.KeyFormat format)
        {
            if (!output.Json)
                RegionPrinter.Ranges(output, regions, format);
            output.Flush();
        }

        private void End(IReadOnlyList<RegionInfo> lost, RegionPrinter.KeyFormat format)
        {
            if (output.Json)
                Json(lost, format);
            else
                output.Line(
                    $"all regions have leaders: {Plurals.Count(_recovered.Count, "region")} recovered, "
                        + $"{Plurals.Count(lost.Count, "empty region")} created"
                );
        }

        private void Json(IReadOnlyList<RegionInfo> lost, RegionPrinter.KeyFormat format) =>
            output.JsonObject(json =>
            {
                foreach (var (name, regions) in new[] { ("recovered", [.. _recovered.Values]), ("emptied", lost) })
                {
                    json.WriteObjects(name, regions, region =>
                    {
                        if (region.Region.Id != 0)
                            json.WriteNumber("region", region.Region.Id);
                        json.WriteString("start", format(region.StartKey));
                        json.WriteString("end", format(region.EndKey));
                    });
                }
            });
    }
}
