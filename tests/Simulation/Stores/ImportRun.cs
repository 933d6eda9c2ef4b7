using System.Buffers;
using System.Text;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Rows;
using Change = TiKvActors.Protocol.Fence.Types.Change;
using MetaPeer = TiKvActors.Protocol.Metapb.Peer;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Imports the same keys repeatedly, by the steps in docs/internals/backup.md, and deletes them in between. Meanwhile
/// imports that have ended retry their requests, and readers ask any replica. They must see the rows of committed
/// imports, and no others.
/// </summary>
internal sealed class ImportRun
{
    public static readonly IReadOnlyList<string> Probes =
    [
        "imports: committed",
        "imports: discarded",
        "imports: uploads ingested",
        "imports: uploads lost",
        "imports: files pulled",
        "imports: given up while closing",
        "imports: late requests refused",
        "imports: reads refused",
        "imports: reads of a row",
        "imports: reads of nothing",
        "imports: range not empty",
    ];

    private readonly StoreCluster _cluster;
    private readonly World _world;
    private readonly TxnCaller _caller;
    private readonly RowSpace _space;
    private readonly ByteString[] _keys;
    private readonly ByteString _end;
    private readonly List<Round> _rounds = [];
    private readonly List<(ByteString Key, ulong Timestamp, ByteString Value)> _snapshotReads = [];
    private int _running;

    public ImportRun(StoreCluster cluster)
    {
        _cluster = cluster;
        _world = cluster.World;
        _caller = new TxnCaller(cluster, "import");
        _space = new RowSpace { Kind = _world.Pick([KeyKind.Raw, KeyKind.Transactional]) };
        _keys = [KeyOf("t1"), KeyOf("t2"), KeyOf("t3")];
        _end = KeyOf("t4");
    }

    /// <summary>The region keys at which the nemesis may split.</summary>
    public IEnumerable<ByteString> SplitKeys => _keys.Select(RegionKeyOf);

    public bool IsDone => _running == 0;

    private bool IsRaw => _space.Kind == KeyKind.Raw;

    public void Start()
    {
        Repeat(ImportAsync, pause: 1);
        Repeat(SendLateRequestAsync, pause: 1);
        for (var i = 0; i < 3; i++)
            Repeat(ReadAsync, pause: 0.2);
    }

    /// <summary>Checks the reads at timestamps. Only now is it known what was committed below each of them.</summary>
    public void CheckSnapshots()
    {
        foreach (var (key, timestamp, value) in _snapshotReads)
        {
            var visible = _rounds.Find(r => r.IsCommitted && r.CommitTs <= timestamp && timestamp < r.DeletedAt[key]);
            Check(
                value == (visible?.Value ?? ByteString.Empty),
                $"a read of {key.ToStringUtf8()} at {timestamp} found '{value.ToStringUtf8()}' instead of "
                    + $"'{visible?.Id}'"
            );
        }
    }

    private async void Repeat(Func<Task> step, double pause)
    {
        try
        {
            for (_running++; !_cluster.ClientsAreDone; await _caller.PauseAsync(pause))
                await step();
            _running--;
        }
        catch (ViolationException violation)
        {
            _cluster.Violation ??= violation.Message;
        }
    }

    private async Task ImportAsync()
    {
        var round = new Round(await _caller.TimestampAsync(), valueBytes: _world.Pick([0, 300]));
        _rounds.Add(round);
        var foreignKey = KeyOf($"t2-{round.Id}");
        var foreignPut = IsRaw && _world.Chance(0.4) ? TryPutAsync(foreignKey) : Task.FromResult(false);
        Count(await FillAsync(round));
        var aborted = round.Ending == Change.Discard ? KeepWritingAsync(round) : Task.CompletedTask;
        await FenceAsync(round, round.Ending, _end);
        round.HasEnded = true;
        await aborted;

        var isAcknowledged = await foreignPut;
        var rows = await ExportAsync(importId: 0);
        Check(!isAcknowledged || rows.ContainsKey(foreignKey), $"import {round.Id} has deleted a client's key");
        Check(
            _keys.All(k => rows.GetValueOrDefault(k) == (round.IsCommitted ? round.Value : null)),
            $"import {round.Id} left wrong rows"
        );
        round.IsBeingDeleted = true;
        foreach (var key in rows.Keys)
            await DeleteAsync(round, key);
    }

    /// <returns>How the import has ended.</returns>
    private async Task<string> FillAsync(Round round)
    {
        var givesUp = _world.Chance(0.15);
        await FenceAsync(round, Change.Close, givesUp ? _world.Pick(_keys) : _end);
        if (givesUp)
            return "given up while closing";
        if ((await ExportAsync(round.Id)).Count > 0)
            return "range not empty";
        round.CommitTs = await _caller.TimestampAsync();
        for (var done = 0; done < _keys.Length; )
            done += _world.Chance(0.8)
                ? await TryUploadAsync(round, _keys[done..])
                : await PutAsync(round, _keys[done]);

        round.IsCommitted = _world.Chance(0.5);
        return round.IsCommitted ? "committed" : "discarded";
    }

    /// <summary>Acts as a job that doesn't know yet that its import was aborted.</summary>
    private async Task KeepWritingAsync(Round round)
    {
        while (!round.HasEnded && _world.Chance(0.85))
        {
            var key = _world.Pick(_keys);
            await (_world.Chance(0.7) ? (Task)TryAsync(key, Write(round, key)) : TryUploadAsync(round, [key]));
        }
    }

    private async Task<int> PutAsync(Round round, ByteString key)
    {
        await AskAsync(RegionKeyOf(key), _ => Write(round, key));
        return 1;
    }

    /// <summary>Uploads some of the first keys, one in each part.</summary>
    /// <returns>The number of keys that are written.</returns>
    private async Task<int> TryUploadAsync(Round round, ByteString[] keys)
    {
        if (_cluster.Pd.Regions.FindByKey(RegionKeyOf(keys[0])) is not { Region: var region, Leader: { } leader })
            return 0;
        var count = 1 + _world.Random.Next(keys.Count(key => KeyRanges.Contains(region, RegionKeyOf(key))));
        var id = (ulong)_world.Random.NextInt64();
        for (var i = 0; i < count; i++)
        {
            var part = Write(round, keys[i]);
            part.Upload = new UploadPart
            {
                UploadId = id,
                Number = (uint)i,
                IsLast = i == count - 1,
            };
            if (await SendAsync(part, region, leader) is { RegionError: null })
                continue;
            Count("uploads lost");
            return 0;
        }

        Count("uploads ingested");
        return count;
    }

    private async Task FenceAsync(Round round, Change change, ByteString until)
    {
        for (var at = RegionKeyOf(_keys[0]); !at.IsEmpty && KeyRanges.Compare(at, RegionKeyOf(until)) < 0; )
        {
            var (response, region) = await AskAsync(at, r =>
                change == Change.Close && BoundsWithin(r) is { Count: > 0 } bounds
                    ? new SplitRegionRequest { SplitKeys = { bounds }, IsRawKv = IsRaw }
                    : Fence(round, change)
            );
            if (response is FenceRegionResponse)
                at = region.EndKey;
        }

        List<ByteString> BoundsWithin(Region region) =>
            [
                .. new[] { _keys[0], _end }.Where(k =>
                    KeyRanges.Contains(region, RegionKeyOf(k)) && RegionKeyOf(k) != region.StartKey
                ),
            ];
    }

    private async Task<Dictionary<ByteString, ByteString>> ExportAsync(ulong importId)
    {
        var rows = new Dictionary<ByteString, ByteString>();
        var request = new ExportRowsRequest
        {
            Space = _space,
            StartKey = _keys[0],
            EndKey = _end,
            ImportId = importId,
            PageBytes = 400,
        };
        request.Version = await _caller.TimestampAsync();
        while (request.StartKey != _end)
        {
            var page = (ExportRowsResponse)(await AskAsync(RegionKeyOf(request.StartKey), _ => request)).Response;
            Check(page is { Error: null, Locks.Count: 0 }, $"an export fails: {page}");
            foreach (var row in PackedRow.All(page.Rows.Span))
                rows.Add(ByteString.CopyFrom(row.Key), ByteString.CopyFrom(row.Value));
            request.StartKey = page.EndKey;
        }

        return rows;
    }

    private async Task DeleteAsync(Round round, ByteString key)
    {
        if (IsRaw)
        {
            await AskAsync(RegionKeyOf(key), _ => new RawDeleteRequest { Key = key });
            return;
        }

        var startTs = await _caller.TimestampAsync();
        var delete = new Mutation { Op = Op.Del, Key = key };
        await AskAsync(RegionKeyOf(key), _ => new PrewriteRequest
        {
            Mutations = { delete },
            PrimaryLock = key,
            StartVersion = startTs,
        });
        var commitTs = round.DeletedAt[key] = await _caller.TimestampAsync();
        var (response, _) = await AskAsync(RegionKeyOf(key), _ => new CommitRequest
        {
            Keys = { key },
            StartVersion = startTs,
            CommitVersion = commitTs,
        });
        Check(response is CommitResponse { Error: null }, $"an imported key cannot be deleted: {response}");
    }

    private async Task<bool> TryPutAsync(ByteString key)
    {
        await _caller.PauseAsync(0.2);
        return await TryAsync(key, new RawPutRequest { Key = key, Value = key }) is { RegionError: null };
    }

    /// <summary>Acts as a job that doesn't know that its import has ended, but knows the current regions.</summary>
    private async Task SendLateRequestAsync()
    {
        if (_rounds.FindAll(r => r.HasEnded) is not { Count: > 0 } ended)
            return;
        var round = _world.Pick(ended);
        var key = _world.Pick(_keys);
        if (_world.Chance(0.3))
        {
            await TryAsync(key, Fence(round, round.Ending));
            return;
        }

        var response = await TryAsync(
            key,
            round.CommitTs != 0 && _world.Chance(0.5) ? Write(round, key) : Fence(round, Change.Close)
        );
        Check(response is not { RegionError: null }, $"a region accepts a late request of import {round.Id}");
        if (response?.RegionError?.FlashbackNotPrepared is not null)
            Count("late requests refused");
    }

    private async Task ReadAsync()
    {
        var key = _world.Pick(_keys);
        var now = await _caller.TimestampAsync();
        var committed = _rounds.FindLast(r => r.IsCommitted);
        var timestamp = _world.Pick([
            now,
            committed?.CommitTs ?? now,
            Math.Max(1, _rounds.LastOrDefault()?.CommitTs ?? now),
        ]);
        var context = _world.Pick<Context>([new(), new() { ReplicaRead = true }, new() { StaleRead = !IsRaw }]);
        var response = await TryAsync(
            key,
            IsRaw ? new RawGetRequest { Key = key } : new GetRequest { Key = key, Version = timestamp },
            context
        );
        if (response?.RegionError?.FlashbackInProgress is not null)
            Count("reads refused");
        if (response is not { RegionError: null } or GetResponse { Error: not null })
            return;
        var value = response is GetResponse get ? get.Value : ((RawGetResponse)response).Value;
        Count(value.IsEmpty ? "reads of nothing" : "reads of a row");
        Check(
            value.IsEmpty || _rounds.Exists(r => r.IsCommitted && r.Value == value),
            $"{value.ToStringUtf8()} is read uncommitted"
        );
        if (!IsRaw)
            _snapshotReads.Add((key, timestamp, value));
        else if (committed is { IsBeingDeleted: false })
            Check(value == committed.Value, $"a read misses a row of the committed import {committed.Id}");
    }

    private FenceRegionRequest Fence(Round round, Change change) =>
        new()
        {
            Kind = _space.Kind,
            KeepsHistory = _world.Chance(0.7),
            Fence = new Fence { ImportId = round.Id, Change = change },
        };

    private ImportRowsRequest Write(Round round, ByteString key) =>
        new()
        {
            Space = _space,
            ImportId = round.Id,
            CommitTs = round.CommitTs,
            Rows = ByteString.CopyFrom(
                PackedRow.Write(new ArrayBufferWriter<byte>(), key.Span, round.Value.Span, validUntil: 0).Bytes
            ),
        };

    /// <summary>
    /// Retries a request until it succeeds. It finds regions only in PD's table, which must therefore follow the
    /// fences.
    /// </summary>
    private async Task<(IRegionResponse Response, Region Region)> AskAsync(
        ByteString regionKey,
        Func<Region, IRegionRequest> build
    )
    {
        for (MetaPeer? hint = null; ; await _caller.PauseAsync(0.2))
        {
            if (_cluster.Pd.Regions.FindByKey(regionKey) is not { Region: var region, Leader: var leader })
                continue;
            var peer = hint is not null && region.Peers.Contains(hint) ? hint : leader ?? _world.Pick(region.Peers);
            var response = await SendAsync(build(region), region, peer);
            if (response is { RegionError: null })
                return (response, region);
            hint = response?.RegionError?.NotLeader?.Leader ?? _world.Pick(region.Peers);
        }
    }

    private async Task<IRegionResponse?> TryAsync(ByteString key, IRegionRequest request, Context? context = null)
    {
        if (_cluster.Pd.Regions.FindByKey(RegionKeyOf(key)) is not { Region: var region, Leader: var leader })
            return null;
        var peer =
            leader is null || context is { ReplicaRead: true } or { StaleRead: true }
                ? _world.Pick(region.Peers)
                : leader;
        return await SendAsync(request, region, peer, context);
    }

    private async Task<IRegionResponse?> SendAsync(
        IRegionRequest request,
        Region region,
        MetaPeer peer,
        Context? context = null
    )
    {
        var sent = TxnCaller.At(request, region, peer);
        sent.Context.MergeFrom(context);
        sent.Context.ApiVersion = IsRaw ? _cluster.Mode : APIVersion.V1;
        return _cluster.Store(peer.StoreId) is { IsUp: true } store ? await _caller.SendAsync(store, sent) : null;
    }

    private ByteString KeyOf(string name) =>
        IsRaw ? _cluster.Keys.Raw.ToRequestKey(Encoding.ASCII.GetBytes(name)) : ByteString.CopyFromUtf8(name);

    private ByteString RegionKeyOf(ByteString key) =>
        IsRaw ? RegionKeys.FromRawRequestKey(_cluster.Mode, key) : RegionKeys.FromTxnKey(key);

    private void Count(string what) => _world.Coverage.Count($"imports: {what}");

    private void Check(bool holds, string violation) => _cluster.Checker.Check(holds, () => $"imports: {violation}");

    /// <summary>One import. It represents PD's record, too.</summary>
    private sealed class Round(ulong id, int valueBytes)
    {
        public ulong Id => id;
        public ByteString Value { get; } = ByteString.CopyFromUtf8($"import {id}".PadRight(valueBytes));
        public ulong CommitTs { get; set; }
        public bool IsCommitted { get; set; }
        public bool HasEnded { get; set; }
        public bool IsBeingDeleted { get; set; }
        public Dictionary<ByteString, ulong> DeletedAt { get; } = [];
        public Change Ending => IsCommitted || CommitTs == 0 ? Change.Open : Change.Discard;
    }
}
