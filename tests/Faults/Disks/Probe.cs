using System.Globalization;
using TiKvActors.Protocol.Common;
using TiKvActors.Storage;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Faults.Disks;

/// <summary>
/// Runs in a separate process that uses <see cref="FaultFs"/>. It executes one step after the other in a directory,
/// prints "done" and waits to be killed. Steps: <c>file NAME TEXT</c> (writes and syncs a file), <c>durable-file NAME
/// TEXT</c> (writes it with <c>DurableFile</c>), <c>append NAME TEXT</c> (without a sync), <c>rename OLD NEW</c>,
/// <c>delete NAME</c>, <c>names</c> (syncs the directory), <c>row KEY</c> (writes to a store's data engine without a
/// sync), <c>sync-rows</c>, <c>endless-rows</c> (runs <see cref="RowWriter"/>, and is never done),
/// <c>import N</c> and <c>snapshot N</c> (run <see cref="IngestionSteps"/> up to the N-th fail point).
/// </summary>
internal static class Probe
{
    public static async Task<int> RunAsync(string[] steps)
    {
        var root = steps[0];
        StoreEngines? engines = null;
        for (var i = 1; i < steps.Length; i++)
        {
            switch (steps[i])
            {
                case "file":
                    Write(Path.Combine(root, steps[++i]), FileMode.Create, steps[++i], sync: true);
                    break;
                case "durable-file":
                    DurableFile.Write(Path.Combine(root, steps[++i]), System.Text.Encoding.UTF8.GetBytes(steps[++i]));
                    break;
                case "append":
                    Write(Path.Combine(root, steps[++i]), FileMode.Append, steps[++i], sync: false);
                    break;
                case "rename":
                    File.Move(Path.Combine(root, steps[++i]), Path.Combine(root, steps[++i]), overwrite: true);
                    break;
                case "delete":
                    File.Delete(Path.Combine(root, steps[++i]));
                    break;
                case "names":
                    DurableFile.SyncDirectory(root);
                    break;
                case "row":
                    engines ??= StoreEngines.Open(Path.Combine(root, "store"));
                    using (var batch = engines.Data.NewBatch())
                    {
                        batch.Put(ColumnFamily.Default, System.Text.Encoding.UTF8.GetBytes(steps[++i]), "value"u8);
                        engines.Data.Write(batch);
                    }

                    break;
                case "sync-rows":
                    engines!.Data.Sync();
                    break;
                case "import" or "snapshot":
                    engines ??= StoreEngines.Open(Path.Combine(root, "store"));
                    var isSnapshot = steps[i] == "snapshot";
                    IngestionSteps.Run(engines.Data, isSnapshot, int.Parse(steps[++i], CultureInfo.InvariantCulture));
                    break;
                case "endless-rows":
                    RowWriter.Run(root);
                    break;
                default:
                    throw new ArgumentException(
                        string.Create(CultureInfo.InvariantCulture, $"unknown step {steps[i]}")
                    );
            }
        }

        Console.WriteLine("done");
        await Task.Delay(Timeout.Infinite);
        return 0;
    }

    private static void Write(string path, FileMode mode, string text, bool sync)
    {
        using var file = new FileStream(path, mode, FileAccess.Write);
        file.Write(System.Text.Encoding.UTF8.GetBytes(text));
        file.Flush(flushToDisk: sync);
    }
}
