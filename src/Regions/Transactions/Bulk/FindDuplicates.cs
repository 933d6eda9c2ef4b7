using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.ImportSstpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Transactions.Reads;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;
using APIVersion = TiKvActors.Protocol.Kvrpcpb.APIVersion;
using Error = TiKvActors.Protocol.Errorpb.Error;

namespace TiKvActors.Regions.Transactions.Bulk;

/// <summary>
/// Reads a batch of the keys that got a value after a timestamp although they had one. An ingestion checks nothing, so
/// this is how TiDB finds the violations of a unique index.
/// </summary>
internal sealed class FindDuplicates(DuplicateDetectRequest request, TimeSpan deadline, RequestScope scope)
    : ClientRead(request, deadline, scope)
{
    private const int BatchBytes = 1 << 20;

    /// <summary>Limits the time of a batch without duplicates.</summary>
    private const int BatchRecords = 100_000;

    private readonly ByteString _start = RegionKeys.FromTxnKey(request.StartKey);
    private readonly ByteString _end = RegionKeys.FromTxnKey(request.EndKey);
    private readonly DuplicateDetectResponse _response = new();
    private readonly List<(ulong CommitTs, WriteRecord Record)> _puts = [];
    private int _bytes;
    private int _records;

    public override bool IsScan => true;

    public override bool IsBackground => true;

    public static string? Check(DuplicateDetectRequest request, APIVersion mode) =>
        BulkKeyValidator.CheckKind(KeyKind.Transactional, mode)
        ?? BulkKeyValidator.CheckRange(new() { Kind = KeyKind.Transactional }, request.StartKey, request.EndKey, mode);

    public override Error? CheckKeys(Region region) => CheckKey(region, _start);

    public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        var end = KeyRanges.MinEnd(_end, peer.Region.EndKey);
        using var cursor = snapshot.OpenCursor(ColumnFamily.Write, _start.Span, end.Span, fillCache: false);
        using var values = new MvccReader(snapshot);
        cursor.SeekToFirst();
        while (cursor.Valid)
        {
            var key = MvccKeys.RegionKeyOf(cursor.Key).ToArray();
            if (_bytes >= BatchBytes || _records >= BatchRecords)
            {
                _response.ResumeKey = ByteString.CopyFrom(Memcomparable.Decode(key));
                break;
            }

            ReadPuts(cursor, key);
            if (_puts.Count > 1)
                AddPairs(key, values);
        }

        Scope.TryReserveRow(_bytes);
        Scope.Respond(_response);
    }

    /// <summary>
    /// Collects a key's puts since its last deletion, back to the newest one before the import, and moves to the next
    /// key.
    /// </summary>
    private void ReadPuts(IRangeCursor cursor, byte[] key)
    {
        _puts.Clear();
        var isComplete = false;
        for (; cursor.Valid && MvccKeys.RegionKeyOf(cursor.Key).SequenceEqual(key); cursor.Next())
        {
            _records++;
            if (isComplete)
                continue;
            var record = WriteRecord.Decode(cursor.Key, cursor.Value);
            if (!record.ChangesData)
                continue;

            var commitTs = MvccKeys.TimestampOf(cursor.Key);
            var isOld = commitTs <= request.MinCommitTs;
            if (record.Kind == WriteKind.Put && (!isOld || record.IsNewestFor(request.MinCommitTs)))
                _puts.Add((commitTs, record));
            isComplete = isOld || record.Kind == WriteKind.Delete;
        }
    }

    private void AddPairs(byte[] key, MvccReader values)
    {
        var requestKey = ByteString.CopyFrom(Memcomparable.Decode(key));
        foreach (var (commitTs, record) in _puts)
        {
            var pair = new KvPair
            {
                Key = requestKey,
                Value = request.KeyOnly ? ByteString.Empty : values.ReadValue(key, record),
                CommitTs = commitTs,
            };
            _response.Pairs.Add(pair);
            _bytes += pair.CalculateSize();
        }
    }
}
