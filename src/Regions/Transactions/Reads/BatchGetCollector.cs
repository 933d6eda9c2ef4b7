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

    private int _left = maxBytes;
    private bool _isFull;

    // Only pairs before this index may still have values that can be removed to make space.
    private int _lastValue;

    /// <param name="pair">
    /// A pair with a value or an error. It may come from a partial response in which values were already replaced by
    /// errors.
    /// </param>
    /// <returns>The size of the pair as it was added.</returns>
    public int Add(KvPair pair)
    {
        var bytes = BytesOf(pair);
        if (pair.Error is null && (_isFull || bytes > _left))
        {
            _isFull = true;
            pair = WithoutValue(pair);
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
            var error = WithoutValue(victim);
            var gain = BytesOf(victim) - BytesOf(error);
            if (victim.Error is not null || gain <= 0)
                continue;
            _isFull = true;
            _left += gain;
            pairs[_lastValue] = error;
        }
    }

    private static KvPair WithoutValue(KvPair pair) =>
        new()
        {
            Key = pair.Key,
            Error = new KeyError { Retryable = DoesNotFit },
        };

    private static int BytesOf(KvPair pair) =>
        pair.Error is null
            ? pair.Key.Length + pair.Value.Length + RequestScope.PairOverheadBytes
            : pair.CalculateSize() + 6;
}
