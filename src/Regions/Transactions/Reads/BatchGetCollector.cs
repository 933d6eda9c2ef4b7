using Google.Protobuf;
using Google.Protobuf.Collections;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>
/// Collects the pairs of a batch get, up to the maximum size of the response. A value that does not fit is replaced by
/// an error for its key: if the key were omitted, the client would consider it absent. If even the errors do not fit,
/// the last values are replaced by errors, too, to make space.
/// </summary>
internal sealed class BatchGetCollector(RepeatedField<KvPair> pairs, int maxBytes)
{
    // Keep this text short and without sizes: a response may contain it thousands of times.
    private const string DoesNotFit = "does not fit max_response_bytes";

    /// <summary>Values that don't fit are read up to this total, to find out which keys are absent.</summary>
    private const int MaxDroppedBytes = 8 << 20;

    private int _left = maxBytes;
    private long _droppedBytes;

    // Only pairs before this index may still have values that can be removed to make space.
    private int _lastValue;

    public bool IsFull { get; private set; }

    /// <summary>True if the caller should add <see cref="Omitted"/> pairs instead of reading further keys.</summary>
    public bool SkipsReads => _droppedBytes >= MaxDroppedBytes;

    /// <summary>Returns the pair for a key that the client has to request again.</summary>
    public static KvPair Omitted(ByteString key) =>
        new()
        {
            Key = key,
            Error = new KeyError { Retryable = DoesNotFit },
        };

    public static bool IsOmitted(KvPair pair) => pair.Error is { Retryable.Length: > 0, Conflict: null };

    /// <param name="pair">
    /// A pair with a value or an error. It may come from a partial response in which values were already replaced by
    /// errors.
    /// </param>
    /// <returns>The size of the pair as it was added.</returns>
    public int Add(KvPair pair)
    {
        var bytes = BytesOf(pair);
        if (pair.Error is null && (IsFull || bytes > _left))
        {
            IsFull = true;
            _droppedBytes += bytes;
            pair = Omitted(pair.Key);
            bytes = BytesOf(pair);
        }

        _left -= bytes;
        pairs.Add(pair);
        if (pair.Error is null)
            _lastValue = pairs.Count;
        else
            MakeRoom();
        return bytes;
    }

    /// <summary>
    /// Replaces the last values by errors until the response fits. If the errors alone are too large, the response
    /// remains too large.
    /// </summary>
    private void MakeRoom()
    {
        while (_left < 0 && _lastValue > 0)
        {
            var victim = pairs[--_lastValue];
            var error = Omitted(victim.Key);
            var gain = BytesOf(victim) - BytesOf(error);
            if (victim.Error is not null || gain <= 0)
                continue;
            IsFull = true;
            _left += gain;
            pairs[_lastValue] = error;
        }
    }

    private static int BytesOf(KvPair pair) =>
        pair.Error is null
            ? pair.Key.Length + pair.Value.Length + RequestScope.PairOverheadBytes
            : pair.CalculateSize() + 6;
}
