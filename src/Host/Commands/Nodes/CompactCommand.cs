using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Host.Commands.Nodes;

/// <summary>The command <c>tkv ctl compact</c>, which compacts stores to reclaim the space of deleted data.</summary>
internal static class CompactCommand
{
    private static readonly TimeSpan _progressInterval = TimeSpan.FromSeconds(5);

    public static Command Create(CommonOptions common)
    {
        var stores = NodeReference.Arguments("The stores (default: all)", ArgumentArity.ZeroOrMore);
        var command = new Command(
            "compact",
            "Reclaim the disk space of deleted, overwritten and expired data\n\n"
                + "It rewrites all files of one store after the other.\n\n"
                + "Stores reclaim most of that space automatically within a minute or two. This command reclaims all "
                + "of it now.\n"
                + "A store keeps serving, but more slowly. If the command is interrupted, "
                + "the current store continues.\n\n"
                + "Example: tkv ctl compact 4"
        )
        {
            stores,
        };
        return common.WithExitCode(command, async (tikv, parsed, output, cancellation) =>
        {
            var exitCode = ExitCode.Done;
            foreach (var id in await ChooseAsync(tikv.Admin, parsed.GetValue(stores) ?? [], cancellation))
            {
                try
                {
                    Print(output, id, await tikv.Admin.Stores.CompactAsync(id, new Progress(output, id), cancellation));
                }
                catch (TikvException e)
                {
                    // Continue, because the other stores still need to free space.
                    output.Alert($"tkv: {e.Message}");
                    exitCode = ExitCode.Failed;
                }
            }

            return exitCode;
        });
    }

    private static async Task<IEnumerable<ulong>> ChooseAsync(
        AdminApi admin,
        NodeReference[] given,
        CancellationToken cancellation
    )
    {
        var ids = await Task.WhenAll(given.Select(store => store.FindStoreIdAsync(admin, cancellation)));
        var stores = (await admin.Stores.ListStatusAsync(cancellation))
            .Where(s => s.Condition != StoreCondition.Tombstone && !s.Store.PhysicallyDestroyed)
            .Select(s => s.Store.Id)
            .ToList();
        if (ids.Except(stores).ToList() is [var unknown, ..])
            throw new CommandException(
                ExitCode.NotFound,
                $"no such store: {unknown}. 'tkv ctl store list' shows the stores"
            );
        return ids.Length == 0 ? stores : ids.Distinct();
    }

    private static void Print(Output output, ulong storeId, CompactionResult compaction)
    {
        if (output.Json)
        {
            output.JsonObject(json =>
            {
                json.WriteNumber("store", storeId);
                json.WriteNumber("bytesBefore", compaction.BytesBefore);
                json.WriteNumber("bytesAfter", compaction.BytesAfter);
            });
        }
        else
        {
            output.Line(
                $"store {storeId}: {Sizes.Text(compaction.BytesBefore)} before, {Sizes.Text(compaction.BytesAfter)} now"
            );
        }

        output.Flush();
    }

    private sealed class Progress(Output output, ulong storeId) : IProgress<double>
    {
        private readonly Stopwatch _watch = Stopwatch.StartNew();
        private TimeSpan _next = TimeSpan.FromSeconds(1);

        public void Report(double value)
        {
            if (_watch.Elapsed < _next)
                return;
            _next = _watch.Elapsed + _progressInterval;
            output.Message(
                string.Create(CultureInfo.InvariantCulture, $"compacting store {storeId}: {100 * value:0}%")
            );
            output.Flush();
        }
    }
}
