using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// What a key must hold before a write, which saves the writer a read. See "Conditions" in
/// docs/internals/architecture.md.
/// </summary>
/// <param name="ExplainAsync">Returns the error for the application if the key holds something else.</param>
internal sealed record KeyCondition(Condition Expected, Func<CancellationToken, Task<Exception>> ExplainAsync)
{
    /// <summary>Checks a commit's conditions in its snapshot and removes them, because a store may ignore them.</summary>
    /// <exception cref="ConditionFailedException">One of them doesn't hold.</exception>
    public static async Task CheckByReadingAsync(WriteBuffer writes, Snapshot snapshot, CancellationToken cancellation)
    {
        var owns = writes.Keys.Where(own => own.Condition is not null).ToList();
        var keys = owns.ConvertAll(own => (TikvBytes)snapshot.Context.Keys.ToUserKey(own.RequestKey));
        for (var done = 0; done < keys.Count; )
        {
            foreach (var value in await snapshot.BatchGetFirstAsync(keys[done..], cancellation).ConfigureAwait(false))
            {
                var own = owns[done];
                if (!own.Condition!.Expected.HoldsFor(value is null ? null : UnsafeByteOperations.UnsafeWrap(value)))
                    throw new ConditionFailedException(own.RequestKey);
                own.Condition = null;
                done++;
            }
        }
    }
}

/// <summary>Ends a commit. The application gets the error of the <see cref="KeyCondition"/> instead.</summary>
internal sealed class ConditionFailedException(ByteString requestKey) : TikvException("a key has another value")
{
    public ByteString RequestKey => requestKey;
}
