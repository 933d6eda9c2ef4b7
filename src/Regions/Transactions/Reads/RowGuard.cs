using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>
/// Supervises a plan while it computes a row. It ends the plan when the caller no longer waits, and gets a permit for a
/// row that needs much memory.
/// </summary>
internal sealed class RowGuard
{
    /// <summary>A row that waits for a permit checks this often whether it is abandoned.</summary>
    private static readonly TimeSpan _checkInterval = TimeSpan.FromMilliseconds(20);

    private readonly RowMemory? _memory;
    private readonly KeyspaceId? _keyspace;
    private readonly Func<bool> _isAbandoned;
    private RowMemory.Permit? _permit;

    /// <param name="memory">Null if rows need no permit.</param>
    public RowGuard(RowMemory? memory, KeyspaceId? keyspace, Func<bool> isAbandoned)
    {
        _memory = memory;
        _keyspace = keyspace;
        _isAbandoned = isAbandoned;
        Budget = new RowBudget(memory?.MaxRowBytes ?? RowBudget.DefaultMaxBytes, Check);
    }

    /// <summary>Paying it throws an <see cref="OperationCanceledException"/> if the plan is abandoned.</summary>
    public RowBudget Budget { get; }

    public void EndSlice()
    {
        if (_permit is not null)
            _memory!.Release(_permit);
        _permit = null;
    }

    private void Check(RowBudget budget)
    {
        while (!_isAbandoned())
        {
            if (_memory is null || budget.PeakBytes <= _memory.BytesWithoutPermit)
                return;
            _permit ??= _memory.Request(_keyspace);
            if (_memory.WaitFor(_permit, _checkInterval))
                return;
        }

        throw new OperationCanceledException();
    }
}
