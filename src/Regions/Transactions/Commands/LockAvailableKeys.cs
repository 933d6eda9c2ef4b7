using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// The second step of a <see cref="LockAvailableRequest"/>: latches some of the keys that
/// <see cref="FindAvailableKeys"/> has found, and locks those that are still available. If none is, the scan continues.
/// </summary>
/// <param name="candidates">Region keys in ascending order; at least one.</param>
/// <param name="scans">The number of scans that the request has made.</param>
internal sealed class LockAvailableKeys(LockAvailableRequest request, List<ByteString> candidates, int scans)
    : TxnCommand,
        IKeyChooser
{
    /// <summary>The size of one request's locks and values. Only a single key may exceed it.</summary>
    private const int MaxBytes = 1 << 20;
    private const int MaxScans = 8;

    private List<ByteString>? _keys;

    public override IReadOnlyList<ByteString> Keys => _keys ??= FirstOf(candidates);

    public override ulong ReadTs => request.ForUpdateTs;

    /// <summary>Returns the request key that follows a region key.</summary>
    public static ByteString After(ReadOnlySpan<byte> regionKey) =>
        ByteString.CopyFrom([.. Memcomparable.Decode(regionKey), 0]);

    public void Choose(int competitors, Func<ByteString, bool> isTaken) =>
        _keys = FirstOf(candidates.Where(key => !isTaken(key)));

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        var response = new LockAvailableResponse();
        if (request.StartVersion < region.GcSafePoint)
        {
            response.Errors.Add(KeyErrors.BelowSafePoint(request.StartVersion, region.GcSafePoint));
            return new TxnDecision.Respond(response);
        }

        var writes = new TxnWriteBatch();
        var primary = request.PrimaryLock;
        var bytesLeft = Math.Min(MaxBytes, Scope?.MaxResponseBytes ?? MaxBytes);
        foreach (var key in Keys)
        {
            if (
                FindUnchanged(reader, key) is not { } newest
                || reader.FindPut(key.Span, newest.CommitTs, ulong.MaxValue) is not { } put
            )
                continue;
            var pair = new KvPair { Key = RegionKeys.ToTxnKey(key), Value = reader.ReadValue(key.Span, put.Write) };
            if (primary.IsEmpty)
                primary = pair.Key;
            var bytes = pair.CalculateSize() + RequestScope.PairOverheadBytes + key.Length + primary.Length;
            bytesLeft -= bytes;
            if (bytesLeft < 0 && !writes.IsEmpty)
                break;
            if (Scope?.TryReserveRow(bytes) == false)
                return new TxnDecision.Respond(new LockAvailableResponse());
            response.Pairs.Add(pair);
            writes.PutLock(key, NewLock(primary, reader.LastChangeAfter(key.Span, newest)), isNew: true);
        }

        if (writes.IsEmpty)
        {
            var last = Keys.Count > 0 ? Keys[^1] : candidates[^1];
            response.ResumeKey = After(last.Span);
            return scans < MaxScans
                ? new TxnDecision.Next(new FindAvailableKeys(request, response.ResumeKey, scans))
                : new TxnDecision.Respond(response);
        }

        response.ResumeKey = KeyRanges.After(response.Pairs[^1].Key);
        return new TxnDecision.Respond(response, writes);
    }

    private List<ByteString> FirstOf(IEnumerable<ByteString> keys) =>
        [.. keys.Take(int.CreateSaturating(request.Limit))];

    /// <returns>The key's newest record; null if the key is locked, or has changed since the snapshot.</returns>
    private CommittedWrite? FindUnchanged(MvccReader reader, ByteString key)
    {
        if (reader.ReadLock(key.Span) is not null)
            return null;
        var newest = reader.SeekWrite(key.Span, ulong.MaxValue);
        if (newest?.CommitTs > request.ForUpdateTs)
            return null;
        // A request that arrives after the end of its transaction must not lock the same key again.
        var hasEnded =
            newest?.CommitTs >= request.StartVersion
            && reader.FindTransaction(key.Span, request.StartVersion).Status != TxnRecordStatus.Unknown;
        return hasEnded ? null : newest;
    }

    private LockRecord NewLock(ByteString primary, LastChange lastChange) =>
        new()
        {
            Kind = LockKind.Pessimistic,
            Primary = primary,
            StartTs = request.StartVersion,
            TtlMs = request.LockTtl,
            ForUpdateTs = request.ForUpdateTs,
            LastChange = lastChange,
        };
}
