using System.Buffers;
using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Client.Watches;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Rows;
using KeyRange = TiKvActors.Client.KeyRange;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Ingests new keys with old timestamps into open regions, as TiDB does, while a watch runs and backups read. A backup
/// and the changes after its timestamp must have all keys together: that is what a restore to a point in time needs.
/// </summary>
internal sealed class IngestionRun
{
    public static readonly IReadOnlyList<string> Probes =
    [
        "ingestions: done",
        "ingestions: lost",
        "ingestions: in the past of the watch",
        "ingestions: found by a backup",
        "ingestions: left to the watch",
    ];

    private static readonly string[] _prefixes = ["t1", "t2", "t3"];

    private readonly StoreCluster _cluster;
    private readonly TxnCaller _caller;
    private readonly SimWatcher _watcher;
    private readonly List<ByteString> _ingested = [];
    private readonly List<(ByteString Key, ulong Timestamp)> _missedByBackups = [];
    private ByteString _current = ByteString.Empty;
    private int _running;

    public IngestionRun(StoreCluster cluster)
    {
        _cluster = cluster;
        _caller = new TxnCaller(cluster, "ingestion");
        var keys = WatchedKeys.Of(new TxnKeySpace(APIVersion.V1, KeyspaceId.Default), KeyRange.Prefix("t"));
        _watcher = new SimWatcher(cluster, keys, new WatchOptions());
    }

    /// <summary>The region keys at which the nemesis may split.</summary>
    public static IEnumerable<ByteString> SplitKeys =>
        _prefixes.Select(prefix => RegionKeys.FromTxnKey(ByteString.CopyFromUtf8(prefix)));

    public bool IsDone => _running == 0;

    public void Start()
    {
        _watcher.Start();
        Repeat(IngestAsync, pause: 2);
        Repeat(BackUpAsync, pause: 0.05);
    }

    public bool HasReached(ulong timestamp) => _watcher.HasLostHistory || ProgressOfWatch() >= timestamp;

    public void Check()
    {
        _watcher.Stop();
        if (_watcher.HasLostHistory)
            return;
        var seenAt = new Dictionary<ByteString, ulong>();
        var progress = 0ul;
        foreach (var update in _watcher.Updates)
        {
            foreach (var change in update.Changes)
            {
                Check(change.CommitTimestamp > progress, $"{change} comes after progress up to {progress}");
                seenAt.TryAdd(ByteString.CopyFrom(change.Key.Span), change.CommitTimestamp);
            }

            if (update.Kind == UpdateKind.Progress)
                progress = update.Cursor!.Value.Timestamp;
        }

        foreach (var key in _ingested)
            Check(seenAt.ContainsKey(key), $"the watch misses {key.ToStringUtf8()}");
        foreach (var (key, timestamp) in _missedByBackups.Where(missed => seenAt.ContainsKey(missed.Key)))
        {
            Check(seenAt[key] > timestamp, $"a backup at {timestamp} lacks {key.ToStringUtf8()} of {seenAt[key]}");
            Count("left to the watch");
        }
    }

    private ulong ProgressOfWatch() =>
        _watcher.Updates.FindLast(update => update.Kind == UpdateKind.Progress)?.Cursor!.Value.Timestamp ?? 0;

    private async void Repeat(Func<Task> step, double pause)
    {
        for (_running++; !_cluster.ClientsAreDone; await _caller.PauseAsync(pause))
            await step();
        _running--;
    }

    private async Task IngestAsync()
    {
        if (_watcher.Updates.Count == 0)
            return;
        var commitTs = await _caller.TimestampAsync();
        var key = ByteString.CopyFromUtf8($"{_cluster.World.Pick(_prefixes)}-{commitTs}");
        _current = key;
        await _caller.PauseAsync(2);
        if (ProgressOfWatch() > commitTs)
            Count("in the past of the watch");

        var value = new byte[_cluster.World.Pick([1, 300])];
        var rows = ByteString.CopyFrom(PackedRow.Write(new ArrayBufferWriter<byte>(), key.Span, value, 0).Bytes);
        var first = new UploadPart { UploadId = commitTs };
        var last = new UploadPart(first) { Number = 1, IsLast = true };
        var isDone =
            await TrySendAsync(key, commitTs, rows, first) && await TrySendAsync(key, commitTs, ByteString.Empty, last);
        if (isDone)
            _ingested.Add(key);
        Count(isDone ? "done" : "lost");
    }

    private async Task<bool> TrySendAsync(ByteString key, ulong commitTs, ByteString rows, UploadPart part)
    {
        var request = new ImportRowsRequest
        {
            Space = new RowSpace { Kind = KeyKind.Transactional },
            CommitTs = commitTs,
            Rows = rows,
            Upload = part,
        };
        var response = await _caller.TryAsync<ImportRowsResponse>(RegionKeys.FromTxnKey(key), _ => request, tries: 1);
        return response is { Error: "" };
    }

    /// <summary>Exports the key that is being ingested.</summary>
    private async Task BackUpAsync()
    {
        var key = _current;
        if (key.IsEmpty)
            return;
        var request = new ExportRowsRequest
        {
            Space = new RowSpace { Kind = KeyKind.Transactional },
            StartKey = key,
            EndKey = ByteString.CopyFrom([.. key, 0]),
            Version = await _caller.TimestampAsync(),
            PageBytes = 1000,
        };
        var page = await _caller.TryAsync<ExportRowsResponse>(RegionKeys.FromTxnKey(key), _ => request, tries: 1);
        if (page is { Error: null, RowCount: 0 })
            _missedByBackups.Add((key, request.Version));
        else if (page is { RowCount: 1 })
            Count("found by a backup");
    }

    private void Count(string what) => _cluster.World.Coverage.Count($"ingestions: {what}");

    private void Check(bool holds, string violation) => _cluster.Checker.Check(holds, () => $"ingestions: {violation}");
}
