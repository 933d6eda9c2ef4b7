using System.Text;
using Google.Protobuf;
using RocksDbSharp;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage;
using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Support;

/// <summary>A temporary directory with the engines of a store. A test can close and reopen the engines.</summary>
internal sealed class TestStore : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private StoreEngines? _engines;

    public TestStore(bool open = true)
    {
        if (open)
            Reopen();
    }

    public string Directory => _folder.File("store");

    public StoreEnginesOptions Options { get; set; } = new();

    public StoreEngines Engines => _engines ?? throw new InvalidOperationException("the store is closed");

    public FailPoints FailPoints => Options.FailPoints;

    public static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);

    public static Region RegionOf(ulong id, string start, string end) =>
        new()
        {
            Id = id,
            StartKey = ByteString.CopyFromUtf8(start),
            EndKey = ByteString.CopyFromUtf8(end),
            RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 },
            Peers =
            {
                new Peer { Id = id + 1, StoreId = 1 },
            },
        };

    public StoreEngines Reopen()
    {
        Close();
        return _engines = StoreEngines.Open(Directory, Options);
    }

    public void Close()
    {
        _engines?.Dispose();
        _engines = null;
    }

    /// <summary>
    /// Copies the files as a killed process would leave them. Waits until RocksDB has no work in the background, which
    /// creates and deletes files.
    /// </summary>
    public void CopyTo(TestStore copy)
    {
        if (_engines is { } engines)
        {
            var data = engines.Data;
            var isIdle = SpinWait.SpinUntil(
                () =>
                    IsIdle(engines.Journal.Db, engines.Journal.Db.GetColumnFamily("default"))
                    && Enum.GetValues<ColumnFamily>().All(f => IsIdle(data.Db, data.Handle(f))),
                TimeSpan.FromMinutes(1)
            );
            if (!isIdle)
                throw new TimeoutException("RocksDB still flushes or compacts");
        }
        CopyFolder(Directory, copy.Directory, overwrite: true);
    }

    internal static void CopyFolder(string from, string to, bool overwrite = false)
    {
        System.IO.Directory.CreateDirectory(to);
        foreach (var folder in System.IO.Directory.GetDirectories(from))
            CopyFolder(folder, Path.Combine(to, Path.GetFileName(folder)), overwrite);
        foreach (var file in System.IO.Directory.GetFiles(from))
            if (Path.GetFileName(file) is not ("LOCK" or "owner"))
                File.Copy(file, Path.Combine(to, Path.GetFileName(file)), overwrite);
    }

    // The numbers drop only after the obsolete files are deleted.
    private static bool IsIdle(RocksDb db, ColumnFamilyHandle family) =>
        new[] { "mem-table-flush-pending", "num-running-flushes", "compaction-pending", "num-running-compactions" }.All(
            name => db.GetProperty($"rocksdb.{name}", family) == "0"
        );

    public void Dispose()
    {
        Close();
        _folder.Dispose();
    }
}
