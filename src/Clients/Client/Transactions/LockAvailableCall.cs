using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <param name="Pairs">The request keys that were locked, in ascending order, and their values.</param>
/// <param name="Rest">The part of the range that has not been searched; null if none.</param>
internal sealed record LockedPage(IReadOnlyList<KvPair> Pairs, ReadRange? Rest);

/// <summary>Lets the first region of a range lock some of its available keys.</summary>
/// <param name="readTs">The timestamp of the transaction's snapshot.</param>
/// <param name="primary">Null if the first key that is locked becomes the primary key.</param>
internal sealed class LockAvailableCall(
    TxnContext context,
    ulong startTs,
    ulong readTs,
    ByteString? primary,
    ReadRange range,
    int limit
)
{
    private readonly BypassedLocks _alive = new();

    /// <summary>The range in which the last request may have left locks; null if it has left none.</summary>
    public ReadRange? Requested { get; private set; }

    /// <param name="releaseStrays">Releases the locks that a failed request may have taken in its range.</param>
    /// <exception cref="TxnRetryableException">The store may have chosen an unknown primary key.</exception>
    public async Task<LockedPage> RunAsync(Call call, Func<ReadRange, Task> releaseStrays)
    {
        var start = range.Start;
        while (true)
        {
            var now = await context.ApproximateNowAsync(call.ForAuxiliaryRequests()).ConfigureAwait(false);
            var region = await context.Router.LocateAsync(call, start).ConfigureAwait(false);
            var part = new ReadRange(start, KeyRanges.MinEnd(range.End, region.End));
            Requested = part;
            var lostBefore = call.LostResponses;
            var response = await context
                .Router.TryAsync<LockAvailableResponse>(call, region, () => Request(part, now))
                .ConfigureAwait(false);
            if (response is null)
            {
                var isLost = call.LostResponses > lostBefore;
                if (isLost)
                    await releaseStrays(part).ConfigureAwait(false);
                Requested = null;
                // The request may still arrive and create a second primary lock, which gets no heartbeats. A client
                // that finds it expired would remove the transaction's other locks, too.
                if (isLost && primary is null)
                    throw new TxnRetryableException(
                        "the response to the transaction's first lock request was lost: run the transaction again"
                    );
                continue;
            }

            start = response.ResumeKey.IsEmpty ? part.End : response.ResumeKey;
            if (response.Errors.Count == 0)
            {
                var isDone = start.IsEmpty || KeyRanges.IsBelow(range.End, start);
                return new LockedPage(response.Pairs, isDone ? null : new ReadRange(start, range.End));
            }

            Requested = null;
            var met = KeyErrorConverter.LocksIn(response.Errors, call, context.Keys);
            await context.Locks.ResolveOrSkipAsync(call, met, readTs, _alive).ConfigureAwait(false);
        }
    }

    private LockAvailableRequest Request(ReadRange part, ulong now)
    {
        var requestContext = context.Router.NewContext();
        _alive.AddTo(requestContext);
        return new LockAvailableRequest
        {
            Context = requestContext,
            StartKey = part.Start,
            EndKey = part.End,
            Limit = (uint)limit,
            PrimaryLock = primary ?? ByteString.Empty,
            StartVersion = startTs,
            ForUpdateTs = readTs,
            LockTtl = context.LockTtl(startTs, context.Options.LockTtl),
            CurrentTs = now,
        };
    }
}
