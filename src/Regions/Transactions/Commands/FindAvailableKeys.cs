using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// The first step of a <see cref="LockAvailableRequest"/>: scans for keys that seem available, without latches.
/// <see cref="LockAvailableKeys"/> follows. See docs/internals/lock-waits.md.
/// </summary>
/// <param name="from">The request key at which the scan starts.</param>
/// <param name="earlierScans">How often the request has already lost all of its candidates.</param>
internal sealed class FindAvailableKeys(LockAvailableRequest request, ByteString from, int earlierScans = 0)
    : TxnCommand,
        IKeyChooser
{
    private const int MaxScannedKeys = 16_384;
    private const int MaxCandidates = 512;

    /// <summary>The size of the candidates, or of the reported locks, at which the scan stops.</summary>
    private const int MaxBytes = 32 << 10;

    /// <summary>A queue usually begins with some jobs that are done or running.</summary>
    private const int ExpectedKeys = 32;

    /// <summary>Unlike <see cref="ReadView.Latest"/>, this view sees primary locks and skips empty ranges.</summary>
    private static readonly ReadView _newest = new(ReadView.Latest - 1);

    private int _competitors = 1;

    public override IReadOnlyList<ByteString> Keys => [];

    public override ulong ReadTs => request.ForUpdateTs;

    /// <summary>The transactions that the client knows to be alive. Built on first use, on a reader's thread.</summary>
    private HashSet<ulong> Alive => field ??= new(request.Context?.ResolvedLocks ?? [], SeededHashComparer.Instance);

    public void Choose(int competitors, Func<ByteString, bool> isTaken) => _competitors = Math.Max(1, competitors);

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        var start = KeyRanges.MaxStart(RegionKeys.FromTxnKey(from), region.StartKey);
        var end = KeyRanges.MinEnd(RegionKeys.FromTxnKey(request.EndKey), region.EndKey);
        var response = new LockAvailableResponse();
        if (KeyRanges.IsBelow(end, start))
            return new TxnDecision.Respond(response);

        // Find enough keys for all competitors, because they may choose first.
        var wanted = Math.Min((long)request.Limit * _competitors, MaxCandidates);
        var candidates = new List<ByteString>();
        var bytes = 0;
        using var scanner = reader.ScanKeys(_newest, region.Id, start, end, ExpectedKeys);
        while (candidates.Count < wanted && bytes < MaxBytes)
        {
            var stop = scanner.MoveNext(MaxScannedKeys - (int)scanner.KeysPassed);
            if (stop == ScanStopReason.Paused)
                response.ResumeKey = LockAvailableKeys.After(scanner.Key);
            if (stop != ScanStopReason.Row)
                break;
            var found = reader.ReadLock(scanner.Key);
            if (found is null && scanner.Row.CommitTs <= request.ForUpdateTs)
            {
                if (response.Errors.Count > 0)
                    break;
                candidates.Add(ByteString.CopyFrom(scanner.Key));
                bytes += scanner.Key.Length;
            }
            else if (found is not null && NeedsResolving(reader, region, scanner.Key, found))
            {
                if (candidates.Count > 0)
                    break;
                response.Errors.Add(new KeyError { Locked = found.ToLockInfo(scanner.Key) });
                bytes += response.Errors[^1].CalculateSize();
            }
        }

        if (candidates.Count > 0)
            return new TxnDecision.Next(new LockAvailableKeys(request, candidates, earlierScans + 1));
        if (response.Errors is [var first, ..])
            response.ResumeKey = first.Locked.Key;
        return new TxnDecision.Respond(response);
    }

    /// <summary>
    /// Returns whether a lock may hide an available key: its owner may be dead, or may have inserted the key with a
    /// commit that the snapshot contains.
    /// </summary>
    private bool NeedsResolving(MvccReader reader, Region region, ReadOnlySpan<byte> key, LockRecord found)
    {
        if (found.StartTs == request.StartVersion || Alive.Contains(found.StartTs))
            return false;
        if (LockExpiry.IsExpired(found, request.CurrentTs) && !HasLivePrimary(reader, region, found))
            return true;
        return found.Kind == LockKind.Put
            && Math.Max(found.StartTs, found.MinCommitTs) <= request.ForUpdateTs
            && reader.FindPut(key, ulong.MaxValue, ulong.MaxValue) is null;
    }

    /// <summary>Heartbeats extend only the primary lock, so the other locks of a long job seem expired.</summary>
    private bool HasLivePrimary(MvccReader reader, Region region, LockRecord found)
    {
        var key = RegionKeys.FromTxnKey(found.Primary);
        return KeyRanges.Contains(region, key)
            && reader.ReadLock(key.Span) is { } primary
            && primary.StartTs == found.StartTs
            && !LockExpiry.IsExpired(primary, request.CurrentTs);
    }
}
