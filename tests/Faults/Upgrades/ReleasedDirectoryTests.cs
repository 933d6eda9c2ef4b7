using System.IO.Compression;
using System.IO.Hashing;
using Google.Protobuf;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Sst;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Faults.Upgrades;

/// <summary>Opens the data directories and backups that golden/README.md describes.</summary>
public class ReleasedDirectoryTests(ITestOutputHelper print)
{
    private const string Folder = "tests/Faults/Upgrades/golden";

    public static TheoryData<string> Releases => Released.In(Folder);

    [Theory]
    [MemberData(nameof(Releases))]
    public async Task Directories_are_read_as_their_release_read_them(string release)
    {
        foreach (var nodes in new[] { 1, 6 })
        {
            var archive = await ArchiveOfAsync(release, nodes);
            GoldenFile.Open(Path.ChangeExtension(archive, "txt")).Compare(DescribeFirstNode(archive));
        }
    }

    [Theory]
    [MemberData(nameof(Releases))]
    public Task Server_recovers_the_data_of_a_release_and_restores_its_backups(string release) =>
        CheckAsync(release, nodes: 1);

    [Theory]
    [Trait("Tier", "Full")]
    [MemberData(nameof(Releases))]
    public Task Cluster_with_sites_and_access_control_recovers_the_data_of_a_release(string release) =>
        CheckAsync(release, nodes: 6);

    [Theory]
    [Trait("Tier", "Full")]
    [MemberData(nameof(Releases))]
    public async Task Directory_of_a_release_opens_privately_unless_it_has_other_members(string release)
    {
        using var root = new TemporaryDirectory();
        ZipFile.ExtractToDirectory(await ArchiveOfAsync(release, nodes: 1), root.File("one"));
        ZipFile.ExtractToDirectory(await ArchiveOfAsync(release, nodes: 6), root.File("six"));

        var (value, _) = await Programs.RunTkvAsync(0, "raw", "get", "timestamp", "--data", root.File("one/node-0"));

        Assert.Matches(@"^\d{18}\n$", value);
        foreach (var node in Enumerable.Range(0, 6))
        {
            var (_, error) = await Programs.RunTkvAsync(1, "raw", "scan", "--data", root.File($"six/node-{node}"));
            Assert.Contains("its cluster has other nodes", error);
        }
    }

    /// <summary>Only a crash during a snapshot or an import leaves such files, so the archives have none.</summary>
    [Fact]
    public void Staged_files_keep_their_layout()
    {
        using var root = new TemporaryDirectory();
        using var engines = StoreEngines.Open(root.Path);
        byte[] rows = [1, 2, 3];
        var file = new SstFile
        {
            Name = "rows.sst",
            Size = rows.Length,
            Hash = XxHash3.HashToUInt64(rows),
        };
        var list = new SstFileList { Files = { file } }.ToByteArray();
        foreach (var (name, kind) in new[] { ("7-8-9", StagingKind.Snapshot), ("7-8-9-import", StagingKind.Import) })
        {
            var folder = Directory.CreateDirectory(root.File($"staging/{name}")).FullName;
            File.WriteAllBytes(Path.Combine(folder, file.Name), rows);
            File.WriteAllBytes(Path.Combine(folder, "complete"), [2, .. XxHash3.Hash(list), .. list]);

            Assert.Equal([file], engines.Data.Staging.Check(new StagingId(kind, RegionId: 7, Term: 8, Number: 9)));
        }
    }

    [Theory]
    [InlineData("format-1", "format version 1")]
    [InlineData("wide-ids", "wide keyspace ids")]
    public async Task Server_refuses_an_unsupported_directory_and_leaves_it_untouched(string name, string reason)
    {
        using var root = new TemporaryDirectory();
        TemporaryDirectory.Copy(Path.Combine(Checkout.Root, Folder, name), root.Path);
        var before = TemporaryDirectory.HashFiles(root.Path);
        await using var cluster = new ServerCluster(1, print) { Root = root.Path };

        var server = cluster.Launch(0);

        Assert.Equal(1, await server.ExitAsync());
        Assert.Contains($"was created by an unreleased build with {reason}", server.Output);
        Assert.Equal(before, TemporaryDirectory.HashFiles(root.Path));
    }

    private async Task CheckAsync(string release, int nodes)
    {
        var archive = await ArchiveOfAsync(release, nodes);
        await using var cluster = new GoldenCluster(nodes, print);
        await cluster.CheckAsync(archive);
    }

    private async Task<string> ArchiveOfAsync(string release, int nodes)
    {
        var archive = Path.Combine(Checkout.Root, Folder, release, $"cluster-of-{nodes}.zip");
        if (Released.IsRecording && !File.Exists(archive))
        {
            await using var cluster = new GoldenCluster(nodes, print);
            await cluster.WriteAsync(archive);
            await File.WriteAllTextAsync(Path.ChangeExtension(archive, "txt"), DescribeFirstNode(archive));
        }

        return archive;
    }

    private static string DescribeFirstNode(string archive)
    {
        using var root = new TemporaryDirectory();
        ZipFile.ExtractToDirectory(archive, root.Path);
        return DirectoryDescription.Of(root.File("node-0"));
    }
}
