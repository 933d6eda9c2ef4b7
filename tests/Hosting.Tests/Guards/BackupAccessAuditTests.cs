using Grpc.Core;
using TiKvActors.Protocol;

namespace TiKvActors.Hosting.Tests.Guards;

[Collection(nameof(SecuredCluster))]
public sealed class BackupAccessAuditTests(SecuredCluster cluster)
{
    [Fact]
    public async Task Chunks_without_a_probe_get_one_line_for_each_caller_backup_and_kind_of_work()
    {
        await cluster.RunAsync("admin", 0, "ctl user grant deputy admin");
        var folder = cluster.FileOf("pieces");
        var check = new ChunkTask { Check = new() };
        var copy = new ChunkTask { Copy = new() { Range = new() { StartKey = SecuredCluster.Key('r', 1) } } };

        await RunAsync("admin", check, "s3://ada:hunter2@bucket", "first");
        for (var i = 0; i < 3; i++)
            await RunAsync("admin", check, folder, "first");
        await RunAsync("admin", copy, folder, "first");
        await RunAsync("deputy", check, folder, "first");
        await RunAsync("admin", check, folder, "last");
        await cluster.RunAsync("admin", 0, "ctl user remove deputy");

        await Eventually.TrueAsync(() => ReadLines().Any(line => line.Contains("last")), "the last piece is recorded");
        var lines = ReadLines();
        Assert.Collection(
            lines,
            line => Assert.Matches("admin.*accepted: check.*pieces", line),
            line => Assert.Matches("admin.*accepted: copy.*first", line),
            line => Assert.Matches("deputy.*accepted: check.*first", line),
            line => Assert.Matches("admin.*accepted: check.*last", line)
        );
        Assert.DoesNotContain(lines, line => line.Contains("hunter2") || line.Contains("startKey"));
    }

    private List<string> ReadLines()
    {
        var path = cluster.FileOf("store-1", "audit", "changes.jsonl");
        return [.. File.ReadLines(path).Where(line => line.Contains("/RunChunk"))];
    }

    /// <summary>Sends a chunk, which fails because it names no file.</summary>
    private async Task RunAsync(string user, ChunkTask work, string location, string name)
    {
        var backup = new BackupAddress
        {
            ClusterId = cluster.Admin.Admin.ClusterId,
            Location = location,
            Name = name,
        };
        var worker = new BackupWorker.BackupWorkerClient(cluster.Channel(user, Ports.Store));
        using var call = worker.RunChunk(deadline: DateTime.UtcNow.AddMinutes(1));
        await call.RequestStream.WriteAsync(new ChunkTask(work) { Backup = backup });
        await Assert.ThrowsAsync<RpcException>(() => call.ResponseStream.MoveNext());
    }
}
