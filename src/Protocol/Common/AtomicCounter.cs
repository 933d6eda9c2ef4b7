namespace TiKvActors.Protocol.Common;

/// <summary>A thread-safe counter.</summary>
internal sealed class AtomicCounter
{
    private long _value;

    public long Value => Volatile.Read(ref _value);

    public void Add(long amount) => Interlocked.Add(ref _value, amount);
}

/// <summary>
/// One owner's part of an <see cref="AtomicCounter"/>. Setting the same value again costs only a comparison.
/// Single-threaded.
/// </summary>
internal sealed class CounterContribution(AtomicCounter total)
{
    private long _value;

    public void Set(long value)
    {
        if (value == _value)
            return;
        total.Add(value - _value);
        _value = value;
    }
}
