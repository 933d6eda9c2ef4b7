using Google.Protobuf;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Chooses the shards to which a client's transactions add. A read scans every shard that was ever written, so a
/// counter uses only as many as its contention needs. Its width doubles with each collision, and shrinks slightly with
/// each addition. Thread-safe.
/// </summary>
internal sealed class CounterShards(int minWidth, Func<double> nextRandom)
{
    /// <summary>Beyond this many, the client forgets the widths, and learns them again.</summary>
    private const int MaxCounters = 1 << 14;

    /// <summary>Halves the width in 16 additions, so it settles where one in 16 collides.</summary>
    private static readonly double _decay = Math.Pow(0.5, 1.0 / 16);

    /// <summary>The counters that are in use, or wider than the minimum.</summary>
    private readonly Dictionary<ByteString, Counter> _counters = [];

    /// <summary>Returns a shard that no other transaction of this client uses, unless very many are in use.</summary>
    public int Take(ByteString counter)
    {
        lock (_counters)
        {
            var state = StateOf(counter);
            while (true)
            {
                var shard = (int)(nextRandom() * Math.Ceiling(state.Width));
                if (state.InUse.Add(shard) || state.Width == CounterEncoding.Shards)
                    return shard;
                state.Widen();
            }
        }
    }

    /// <summary>Records that another transaction has written or locked the shard that this client had chosen.</summary>
    public void NoteCollision(ByteString counter)
    {
        lock (_counters)
            StateOf(counter).Widen();
    }

    /// <summary>Called once for each <see cref="Take"/>, when the transaction has ended.</summary>
    public void Release(ByteString counter, int shard)
    {
        lock (_counters)
        {
            var state = StateOf(counter);
            state.InUse.Remove(shard);
            state.Width = Math.Max(state.Width * _decay, minWidth);
            if (state.InUse.Count == 0 && state.Width == minWidth)
                _counters.Remove(counter);
        }
    }

    private Counter StateOf(ByteString counter)
    {
        if (_counters.TryGetValue(counter, out var state))
            return state;
        if (_counters.Count == MaxCounters)
            _counters.Clear();
        state = new Counter { Width = minWidth };
        _counters.Add(counter, state);
        return state;
    }

    private sealed class Counter
    {
        public double Width { get; set; }

        public HashSet<int> InUse { get; } = [];

        public void Widen() => Width = Math.Min(2 * Width, CounterEncoding.Shards);
    }
}
