using System.Diagnostics;
using System.Text.RegularExpressions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Storage.Tests;

public sealed class StoreEnginesTests : IDisposable
{
    private readonly TestStore _store = new(open: false);

    public void Dispose() => _store.Dispose();

    [Fact]
    public void Longer_support_is_remembered_over_restarts_until_it_has_expired()
    {
        var time = new ManualClock();
        var longer = TimeSpan.FromSeconds(10);
        var shorter = TimeSpan.FromSeconds(1);
        _store.Options = new StoreEnginesOptions { Time = time, Support = longer };
        _store.Reopen();
        _store.Options = _store.Options with { Support = shorter };
        _store.Reopen().SaveSyncPositions();
        Assert.Equal(longer, _store.Reopen().FormerSupportLeft);

        time.Now += longer;
        _store.Engines.SaveSyncPositions();
        Assert.Equal(shorter, _store.Reopen().FormerSupportLeft);
    }

    [Fact]
    public void New_directory_has_no_identity_until_it_is_set()
    {
        Assert.Null(_store.Reopen().Ident);
        Assert.Null(_store.Reopen().Ident);
        _store.Engines.SetIdent(Ident());
        Assert.Equal(Ident(), _store.Engines.Ident);
        Assert.Equal(Ident(), _store.Reopen().Ident);
        _store.Engines.SetIdent(Ident());
        Assert.Throws<ArgumentException>(() => _store.Engines.SetIdent(new StoreIdent { ClusterId = 1 }));
    }

    [Fact]
    [System.Runtime.Versioning.UnsupportedOSPlatform("windows")]
    public void Other_users_cannot_enter_the_directories()
    {
        Needs.Unix("file modes");
        _store.Reopen();
        const UnixFileMode mode = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;
        var directories = new[]
        {
            _store.Engines.Directory,
            Path.Combine(_store.Directory, "data"),
            Path.Combine(_store.Directory, "raft"),
        };
        foreach (var directory in directories)
            Assert.Equal(mode, File.GetUnixFileMode(directory));

        // A copy of the directory may have this mode.
        File.SetUnixFileMode(directories[1], mode | UnixFileMode.OtherRead | UnixFileMode.OtherExecute);
        _store.Reopen();
        Assert.Equal(mode, File.GetUnixFileMode(directories[1]));
    }

    [Theory]
    [InlineData(78, null, null, "cluster 77", "cluster 78")]
    [InlineData(null, 4, null, "store 3", "store 4")]
    [InlineData(null, null, APIVersion.V1Ttl, "API mode v2", "API mode v1ttl")]
    public void Directory_with_another_identity_is_refused_with_both_values(
        int? cluster,
        int? store,
        APIVersion? api,
        string found,
        string expected
    )
    {
        _store.Reopen().SetIdent(Ident());
        _store.Close();
        _store.Options = _store.Options with { Expected = new ExpectedIdentity((ulong?)cluster, (ulong?)store, api) };
        var error = Assert.Throws<StorageException>(() => _store.Reopen());
        Assert.Contains(found, error.Message);
        Assert.Contains(expected, error.Message);
        Assert.Contains(_store.Directory, error.Message);

        _store.Options = _store.Options with { Expected = new ExpectedIdentity(77, 3, APIVersion.V2) };
        Assert.Equal(Ident(), _store.Reopen().Ident);
    }

    [Fact]
    public void Identity_of_a_directory_cannot_be_changed()
    {
        _store.Reopen().SetIdent(Ident());
        var other = Ident();
        other.StoreId = 9;
        Assert.Contains("store 9", Assert.Throws<StorageException>(() => _store.Engines.SetIdent(other)).Message);
        Assert.Equal(3ul, _store.Engines.Ident?.StoreId);
    }

    [Fact]
    public void A_newer_format_is_refused_with_both_versions()
    {
        _store.Reopen().SetIdent(Ident());
        _store.Close();
        WriteIdentityFile(new StoreIdentity { FormatVersion = StoreEngines.FormatVersion + 1, Ident = Ident() });
        var error = Assert.Throws<StorageException>(() => _store.Reopen());
        Assert.Contains($"format version {StoreEngines.FormatVersion + 1}", error.Message);
        Assert.Contains($"up to {StoreEngines.FormatVersion}", error.Message);

        WriteIdentityFile(new StoreIdentity { FormatVersion = StoreEngines.FormatVersion, Ident = Ident() });
        _store.Reopen();
    }

    [Theory]
    [InlineData(1u, 1u, "too old")]
    [InlineData(3u, 4u, "too new")]
    public void Program_that_does_not_support_the_cluster_version_is_refused_and_changes_nothing(
        uint oldest,
        uint newest,
        string reason
    )
    {
        var writer = _store.Options = new StoreEnginesOptions { Program = new ProgramVersion("writer", 1, 2) };
        _store.Reopen().RaiseClusterVersion(2);
        _store.Engines.RaiseClusterVersion(1);
        _store.Engines.SetIdent(Ident());
        _store.Engines.SetKeyKind(KeyKind.Raw);
        _store.Close();
        var before = TemporaryDirectory.HashFiles(_store.Directory);

        _store.Options = new StoreEnginesOptions { Program = new ProgramVersion("other", oldest, newest) };
        var error = Assert.Throws<StorageException>(() => _store.Reopen());
        Assert.Contains($"{reason}: directory {_store.Directory} has cluster version 2", error.Message);
        Assert.Equal(before, TemporaryDirectory.HashFiles(_store.Directory));
        _store.Options = writer;
        Assert.Equal(2u, _store.Reopen().ClusterVersion);
    }

    [Theory]
    [InlineData("0801", "format version 1")]
    [InlineData("0804", "format version 4")]
    [InlineData("08052801", "wide keyspace ids")]
    [InlineData("08052802", "wide keyspace ids")]
    public void Directory_of_an_unreleased_build_is_refused_and_stays_untouched(string identity, string reason)
    {
        Directory.CreateDirectory(_store.Directory);
        File.WriteAllBytes(Path.Combine(_store.Directory, "identity"), Convert.FromHexString(identity));
        var before = TemporaryDirectory.HashFiles(_store.Directory);

        var error = Assert.Throws<StorageException>(() => _store.Reopen());

        Assert.Contains($"{_store.Directory} was created by an unreleased build with {reason}", error.Message);
        Assert.Equal(before, TemporaryDirectory.HashFiles(_store.Directory));
    }

    [Fact]
    public void Directory_that_an_unreleased_build_has_migrated_is_refused()
    {
        _store.Reopen().SetIdent(Ident());
        _store.Engines.Data.WriteIdentity(new StoreIdentity { FormatVersion = 3, Ident = Ident() });

        Assert.Contains("format version 3", Assert.Throws<StorageException>(() => _store.Reopen()).Message);
    }

    [Fact]
    public void Kind_of_keys_cannot_be_changed_once_it_is_recorded()
    {
        _store.Reopen().SetIdent(Ident());
        Assert.Equal(KeyKind.Unknown, _store.Engines.KeyKind);
        _store.Engines.SetKeyKind(KeyKind.Transactional);
        var engines = _store.Reopen();
        Assert.Equal((KeyKind.Transactional, Ident()), (engines.KeyKind, engines.Ident));
        engines.SetKeyKind(KeyKind.Transactional);
        Assert.Contains("raw", Assert.Throws<StorageException>(() => engines.SetKeyKind(KeyKind.Raw)).Message);
        Assert.Equal(KeyKind.Transactional, _store.Reopen().KeyKind);
    }

    [Fact]
    public void A_damaged_or_missing_identity_is_corruption()
    {
        _store.Reopen().SetIdent(Ident());
        _store.Close();
        var file = Path.Combine(_store.Directory, "identity");
        File.WriteAllBytes(file, [0xFF]);
        Assert.Contains(file, Assert.Throws<CorruptionException>(() => _store.Reopen()).Message);
        File.WriteAllBytes(file, []);
        Assert.Contains("no format version", Assert.Throws<CorruptionException>(() => _store.Reopen()).Message);
        File.Delete(file);
        Assert.Contains("it may have been deleted", Assert.Throws<CorruptionException>(() => _store.Reopen()).Message);
    }

    /// <summary>A meta group member must remember its votes, even if its node has no store yet.</summary>
    [Theory]
    [InlineData("data")]
    [InlineData("raft")]
    public void Member_of_the_meta_group_does_not_start_without_its_engines(string lost)
    {
        _store.Reopen().SetMetaMembership(new MetaMembership { MemberId = 3 });
        _store.Close();
        Directory.Delete(Path.Combine(_store.Directory, lost), true);
        Assert.Contains("tkv ctl member replace 3 ", Assert.Throws<CorruptionException>(() => _store.Reopen()).Message);
    }

    [Fact]
    public void Engine_of_another_store_is_refused()
    {
        _store.Reopen().SetIdent(Ident());
        _store.Close();
        using var other = new TestStore();
        other.Engines.SetIdent(
            new StoreIdent
            {
                ClusterId = 77,
                StoreId = 5,
                ApiVersion = APIVersion.V2,
            }
        );
        other.Close();
        var raft = Path.Combine(_store.Directory, "raft");
        Directory.Delete(raft, true);
        Assert.Contains("is missing", Assert.Throws<CorruptionException>(() => _store.Reopen()).Message);
        Directory.Move(Path.Combine(other.Directory, "raft"), raft);
        var error = Assert.Throws<StorageException>(() => _store.Reopen());
        Assert.Contains("5 of cluster 77", error.Message);
        Assert.Contains("3 of cluster 77", error.Message);
    }

    [Fact]
    public void Directory_whose_mark_cannot_be_written_is_refused_and_not_left_locked()
    {
        Needs.Unix("symbolic links");
        _store.Reopen();
        _store.Close();
        var mark = Path.Combine(_store.Directory, "owner");
        File.Delete(mark);
        File.CreateSymbolicLink(mark, mark); // cannot be opened
        Assert.Contains(mark, Assert.Throws<StorageException>(() => _store.Reopen()).Message);
        File.Delete(mark);
        Directory.CreateDirectory(mark);
        Assert.Throws<StorageException>(() => _store.Reopen());
        Directory.Delete(mark);
        _store.Reopen();
    }

    [Theory]
    [InlineData("Unknown error -1", -1)]
    [InlineData("Required key not available", 126)]
    public void Locked_directory_is_reported_as_encrypted(string message, int errno)
    {
        Needs.Linux("its error numbers");
        var error = Assert.Throws<StorageException>(() =>
            DiskErrors.TranslateErrors<int>(_store.Directory, () => throw new IOException(message, errno))
        );
        Assert.Contains("encrypted and its key is missing", error.Message);
    }

    [Fact]
    public void Full_disk_is_reported_with_its_free_space()
    {
        var cause = new IOException("No space left on device : '/pid'");
        var error = Assert.Throws<StorageException>(() =>
            DiskErrors.TranslateErrors<int>(_store.Directory, () => throw cause)
        );
        Assert.Matches(
            $@"^the disk of {Regex.Escape(_store.Directory)} \(.+\) is full: \d+ bytes free, "
                + ".*Free some space, then start again$",
            error.Message
        );
        Assert.Same(cause, error.InnerException);
    }

    [Fact]
    public void Directory_in_use_is_refused_with_the_process_that_uses_it()
    {
        _store.Reopen();
        var error = Assert.Throws<StorageException>(() => StoreEngines.Open(_store.Directory));
        Assert.Contains(_store.Directory, error.Message);
        Assert.Contains($"by this process ({Environment.ProcessId})", error.Message);
        _store.Reopen();
    }

    [Fact]
    public void Close_waits_for_readers_and_reports_those_that_do_not_end()
    {
        _store.Options = _store.Options with
        {
            Settings = StorageSettings.Default with { CloseTimeout = TimeSpan.FromMilliseconds(100) },
        };
        var engines = _store.Reopen();
        var snapshot = engines.Data.NewSnapshot();
        var error = Assert.Throws<StorageException>(engines.Dispose);
        Assert.Contains("1 snapshots", error.Message);
        Assert.Throws<StorageException>(() => StoreEngines.Open(_store.Directory));
        Assert.Null(snapshot.Get(ColumnFamily.Default, "still readable"u8));
        snapshot.Dispose();
        engines.Dispose();
        Assert.Throws<ObjectDisposedException>(() => engines.Data.NewSnapshot());
        Assert.Throws<ObjectDisposedException>(() => engines.Data.ReadRegionState(1));
        _store.Reopen();
    }

    [Fact]
    public void Stores_of_a_process_share_one_block_cache()
    {
        var cache = new SharedBlockCache(8 << 20);
        using var other = new TestStore(open: false) { Options = new StoreEnginesOptions { BlockCache = cache } };
        _store.Options = new StoreEnginesOptions { BlockCache = cache };
        foreach (var store in new[] { _store, other })
        {
            store.Reopen();
            using (var batch = store.Engines.Data.NewBatch())
            {
                for (var i = 0; i < 1_000; i++)
                    batch.Put(ColumnFamily.Default, TestStore.Bytes($"key {i}"), new byte[100]);
                store.Engines.Data.Write(batch);
            }
            // Opening an engine writes the rows of its log to an SST file.
            store.Reopen();
            var before = cache.UsedBytes;
            using var snapshot = store.Engines.Data.NewSnapshot();
            Assert.NotNull(snapshot.Get(ColumnFamily.Default, "key 500"u8));
            Assert.InRange(cache.UsedBytes, before + 1, cache.CapacityBytes);
        }
    }

    [Fact]
    [Trait("Tier", "Full")]
    public void Repeated_opening_and_closing_leaks_no_files_or_threads()
    {
        for (var i = 0; i < 20; i++)
            _store.Reopen();
        var files = OpenFiles();
        var threads = Threads();
        for (var i = 0; i < 150; i++)
            _store.Reopen();
        // If every opening leaked one, there would be 150 more. The limits leave room for other tests in this process.
        Assert.InRange(OpenFiles(), 0, files + 100);
        Assert.InRange(Threads(), 0, threads + 100);
    }

    private static StoreIdent Ident() =>
        new()
        {
            ClusterId = 77,
            StoreId = 3,
            ApiVersion = APIVersion.V2,
        };

    private static int OpenFiles() => OperatingSystem.IsLinux() ? Directory.GetFiles("/proc/self/fd").Length : 0;

    private static int Threads()
    {
        using var self = Process.GetCurrentProcess();
        return self.Threads.Count;
    }

    private void WriteIdentityFile(StoreIdentity identity) =>
        File.WriteAllBytes(
            Path.Combine(_store.Directory, "identity"),
            Google.Protobuf.MessageExtensions.ToByteArray(identity)
        );

    private sealed class ManualClock : TimeProvider
    {
        public TimeSpan Now { get; set; }

        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public override long GetTimestamp() => Now.Ticks;
    }
}
