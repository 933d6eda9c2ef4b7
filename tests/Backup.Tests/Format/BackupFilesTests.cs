using System.Security.Cryptography;
using System.Text;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Locations;
using TiKvActors.Client;
using TiKvActors.Protocol;
using static TiKvActors.Backup.Tests.Samples;

namespace TiKvActors.Backup.Tests.Format;

public sealed class BackupFilesTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly BackupKey _key = new(RandomNumberGenerator.GetBytes(32));
    private readonly BackupLocation _location;

    public BackupFilesTests() => _location = BackupLocation.Open(_folder.Path);

    private string ManifestPath => _folder.File("b/manifest.json");

    private string RowsPath => Directory.GetFiles(_folder.File("b"), "*.rows").Single();

    public void Dispose()
    {
        _location.Dispose();
        _folder.Dispose();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Every_truncation_and_a_flip_in_every_byte_is_refused_with_the_name_of_the_file(bool isEncrypted)
    {
        var key = isEncrypted ? _key : null;
        await WriteBackupAsync(_location, "b", key);
        Assert.Equal(ulong.MaxValue, (await _location.VerifyAsync("b", key)).ClusterId);

        // These two bits never turn white space into other white space.
        foreach (var damaged in Damage(File.ReadAllBytes(ManifestPath), masks: [0x04, 0x80]))
            Assert.StartsWith(
                "NAME",
                Assert.Throws<BackupUnreadableException>(() => ManifestCodec.Decode(damaged, "NAME", key)).Message
            );
        foreach (var damaged in Damage(File.ReadAllBytes(RowsPath), masks: [0x01]))
        {
            File.WriteAllBytes(RowsPath, damaged);
            await AssertUnreadableAsync($"{RowsPath} is damaged", key);
        }

        static IEnumerable<byte[]> Damage(byte[] whole, int[] masks) =>
            Enumerable
                .Range(0, whole.Length)
                .SelectMany(at =>
                    masks
                        .Select(byte[] (mask) => [.. whole[..at], (byte)(whole[at] ^ mask), .. whole[(at + 1)..]])
                        .Append(whole[..at])
                );
    }

    [Theory]
    [InlineData("*.rows")]
    [InlineData("manifest.json")]
    public async Task Missing_file_is_named(string pattern)
    {
        await WriteBackupAsync(_location, "b");
        var file = Directory.GetFiles(_folder.File("b"), pattern).Single();
        File.Delete(file);
        await AssertUnreadableAsync($"{file} is missing");
    }

    [Theory]
    [InlineData("\"version\": 1", "\"version\": 3", "full backup of format version 3")]
    [InlineData("\"full\"", "\"log\"", "log backup of format version 1")]
    public async Task Newer_format_is_refused(string old, string newer, string expected)
    {
        await WriteBackupAsync(_location, "b");
        File.WriteAllText(ManifestPath, File.ReadAllText(ManifestPath).Replace(old, newer));
        await AssertUnreadableAsync($"{ManifestPath} describes a {expected}");
    }

    /// <summary>Release 1.0.0-rc.1 reads only version 1, and ignores the policies.</summary>
    [Theory]
    [InlineData(false, false, 1)]
    [InlineData(false, true, 2)]
    [InlineData(true, false, 2)]
    public async Task Only_a_backup_with_access_control_or_grants_has_version_2(
        bool isEnabled,
        bool hasGrant,
        int version
    )
    {
        var access = new AccessPolicy { IsEnabled = isEnabled };
        if (hasGrant)
            access.Grants.Add(new Grant { User = "ada" });
        var files = _location.FilesOf("b", null);
        var content = await WriteRowsAsync(files) with { Policies = new SavedPolicies(access, []) };

        await files.WriteManifestAsync(Samples.Summary, content, default);

        Assert.Contains($"\"version\": {version},", File.ReadAllText(ManifestPath));
        Assert.Equal(access, (await files.ReadCompleteAsync(default)).Content.Policies!.Access);
    }

    [Fact]
    public async Task Manifest_with_a_gap_a_foreign_path_or_other_rows_is_refused_despite_its_checksum()
    {
        var content = await WriteRowsAsync(_location.FilesOf("b", null));
        var part = content.Sections[0].Parts[0];
        await RefusedAsync(part with { End = Bytes("t") }, ManifestPath);
        await RefusedAsync(part with { File = part.File! with { Name = $"../b/{part.File.Name}" } }, ManifestPath);
        await RefusedAsync(
            part with
            {
                File = part.File with { Rows = part.File.Rows with { Checksum = 1 } },
            },
            RowsPath
        );

        Task RefusedAsync(SavedRange wrong, string file)
        {
            var changed = content with { Sections = [content.Sections[0] with { Parts = [wrong] }] };
            File.WriteAllBytes(ManifestPath, ManifestCodec.Encode(Samples.Summary, changed, null));
            return AssertUnreadableAsync($"{file} is damaged");
        }
    }

    [Fact]
    public async Task Encrypted_backup_reveals_nothing_and_needs_its_key()
    {
        await WriteBackupAsync(_location, "plain");
        await WriteBackupAsync(_location, "b", _key);

        Assert.Equal([true, true], Directory.GetFiles(_folder.File("plain")).Select(Reveals));
        Assert.Equal([false, false], Directory.GetFiles(_folder.File("b")).Select(Reveals));
        Assert.Null((await _location.GetAsync("b")).Sections);
        Assert.Contains("key must be given", await FailureAsync(_location.VerifyAsync("b")));
        Assert.Contains(
            $"wrong encryption key: {ManifestPath}",
            await FailureAsync(_location.VerifyAsync("b", new(new byte[32])))
        );
        Assert.Contains("is not encrypted", await FailureAsync(_location.VerifyAsync("plain", _key)));

        static bool Reveals(string file)
        {
            var text = File.ReadAllText(file, Encoding.Latin1);
            return (text.Contains("secret") || text.Contains(Convert.ToHexStringLower("secret"u8)));
        }
    }

    [Fact]
    public void Error_about_a_key_does_not_quote_it()
    {
        var digits = new string('7', 64);
        File.WriteAllText(_folder.File("short"), digits[1..]);
        Func<BackupKey>[] mistakes =
        [
            () => BackupKey.FromFile(digits),
            () => BackupKey.FromEnvironment(digits),
            () => BackupKey.FromFile(_folder.File("short")),
        ];
        Assert.All(mistakes, read =>
            Assert.DoesNotContain(digits[..16], Assert.Throws<InvalidRequestException>(read).Message)
        );
    }

    [Fact]
    public async Task Delete_leaves_the_files_of_other_programs()
    {
        await WriteBackupAsync(_location, "b");
        await WriteBackupAsync(_location, "alone");
        Directory.CreateDirectory(_folder.File("app"));
        string[] foreign =
        [
            _folder.File("app/index.html"),
            _folder.File("app/manifest.json"),
            _folder.File("b/my.rows"),
        ];
        Array.ForEach(foreign, file => File.WriteAllText(file, "{}"));

        Assert.True(await _location.DeleteAsync("alone"));
        Assert.True(await _location.DeleteAsync("b"));
        Assert.False(await _location.DeleteAsync("b"));
        await Assert.ThrowsAsync<BackupUnreadableException>(() => _location.DeleteAsync("app"));

        Assert.Equal(foreign, Directory.GetFiles(_folder.Path, "*", SearchOption.AllDirectories).Order());
        Assert.False(Directory.Exists(_folder.File("alone")));
    }

    [Fact]
    public async Task Newest_complete_backup_is_the_default_unless_that_is_in_doubt()
    {
        await Assert.ThrowsAsync<BackupNotFoundException>(() => _location.GetAsync());
        await WriteBackupAsync(_location, "z");
        await WriteBackupAsync(_location, "y", summary: Samples.Summary with { Timestamp = 11 });
        var running = _location.FilesOf("x", null);
        await running.WriteProgressAsync(
            Samples.Summary with
            {
                Timestamp = 12,
                EndTimestamp = 0,
            },
            await WriteRowsAsync(running),
            default
        );
        Assert.Equal(
            ["z Complete", "y Complete", "x Unfinished"],
            (await _location.ListAsync()).Select(b => $"{b.Name} {b.State}")
        );
        Assert.Equal("y", (await _location.GetAsync()).Name);
        Assert.Contains("unfinished", await FailureAsync(_location.VerifyAsync("x")));

        await WriteBackupAsync(_location, "b", summary: Samples.Summary with { Scope = "keyspace shop" });
        await Assert.ThrowsAsync<InvalidRequestException>(() => _location.GetAsync());
        File.WriteAllText(ManifestPath, "");
        await Assert.ThrowsAsync<BackupUnreadableException>(() => _location.GetAsync());
    }

    [Fact]
    public async Task Manifest_is_written_once_and_only_if_its_files_exist()
    {
        var files = _location.FilesOf("b", null);
        var abandoned = await WriteRowsAsync(files);
        await WriteBackupAsync(_location, "b");

        Assert.Contains(
            "was deleted",
            await FailureAsync(files.WriteManifestAsync(Samples.Summary, abandoned, default))
        );
        Assert.Contains("another program", await FailureAsync(WriteBackupAsync(_location, "b")));
        await _location.VerifyAsync("b");
    }

    /// <summary>Each writer of a manifest goes on to delete the data files of all others.</summary>
    [Fact]
    public async Task Folder_lets_only_one_of_several_writers_create_a_file()
    {
        using var storage = new LocalStorage(_folder.Path);
        for (var round = 0; round < Tier.Count(50, full: 1_000); round++)
        {
            var writes = Enumerable
                .Range(0, 8)
                .Select(_ => storage.WriteAsync($"{round}", new byte[1], overwrite: false, default));
            Assert.Single(await Task.WhenAll(writes), isWritten => isWritten);
        }
    }

    [Theory]
    [InlineData("")]
    [InlineData("..")]
    [InlineData("a/b")]
    [InlineData("a\n")]
    public Task Name_that_could_leave_its_folder_is_refused(string name) =>
        Assert.ThrowsAsync<InvalidRequestException>(() => _location.DeleteAsync(name));

    [Theory]
    [InlineData(" ")]
    [InlineData("gs://bucket/hunter2")]
    [InlineData("s3:/bucket")]
    [InlineData("s3://id:hunter2@bucket/prefix")]
    [InlineData("s3://bucket?secret-access-key=hunter2")]
    [InlineData("s3://bucket?endpoint=http://id:hunter2@host")]
    [InlineData("s3://bucket?endpoint=host:9000")]
    [InlineData("s3://bucket?region=a.b/hunter2")]
    public void Malformed_location_is_refused_without_being_quoted(string location) =>
        Assert.DoesNotContain(
            "hunter2",
            Assert.Throws<InvalidRequestException>(() => BackupLocation.Open(location)).ToString()
        );

    private static async Task<string> FailureAsync(Task call) =>
        (await Assert.ThrowsAsync<BackupException>(() => call)).Message;

    private async Task AssertUnreadableAsync(string message, BackupKey? key = null) =>
        Assert.StartsWith(
            message,
            (await Assert.ThrowsAsync<BackupUnreadableException>(() => _location.VerifyAsync("b", key))).Message
        );
}
