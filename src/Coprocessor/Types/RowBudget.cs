namespace TiKvActors.Coprocessor.Types;

/// <summary>
/// Limits the work and the memory of one row, because a scan can pause only between rows. Code pays before it works or
/// allocates. Compiling the plan counts as a row. Not thread-safe.
/// </summary>
/// <remarks>
/// Work is counted in steps of roughly 10 ns, so the outcome doesn't depend on the machine's load. All methods that
/// pay throw an <see cref="UnsupportedRequestException"/> at a limit.
/// </remarks>
/// <param name="maxBytes">The memory that a row may use at a time.</param>
/// <param name="checkpoint">
/// Called about once for each millisecond of a row's work, and before a large allocation. It may wait, or throw an
/// exception that ends the plan.
/// </param>
internal sealed class RowBudget(long maxBytes = RowBudget.DefaultMaxBytes, Action<RowBudget>? checkpoint = null)
{
    public const long DefaultMaxBytes = 64 << 20;

    /// <summary>The number of bytes that one step copies or searches.</summary>
    public const int BytesPerStep = 8;

    private const long BaseSteps = 64 << 20;
    private const long StepsPerInputByte = 128;
    private const long MaxSteps = 1 << 30;
    private const long CheckpointSteps = 64 << 10;

    private long _planBytes;
    private long _inputBytes;
    private long _keptBeforeRow;
    private long _nextCheckpoint = CheckpointSteps;

    public long Steps { get; private set; }

    /// <summary>The memory of the row's temporary values. Its value serves as a mark to return to.</summary>
    public long Bytes { get; private set; }

    /// <summary>The most memory that the row has used at a time.</summary>
    public long PeakBytes { get; private set; }

    /// <summary>The memory that the plan keeps from one row to the next, such as compiled patterns.</summary>
    public long KeptBytes { get; private set; }

    /// <summary>True if the row has taken so much work that the scan should check its time.</summary>
    public bool IsRowCostly => Steps >= CheckpointSteps;

    public void BeginPlan(long planBytes)
    {
        _planBytes = planBytes;
        KeptBytes = 0;
        BeginRow(0);
    }

    /// <summary>Begins a row, and pays for one pass over the plan. Larger rows and plans may take more steps.</summary>
    public void BeginRow(long rowBytes)
    {
        _inputBytes = _planBytes + rowBytes;
        _keptBeforeRow = KeptBytes;
        _nextCheckpoint = CheckpointSteps;
        Steps = _planBytes;
        Bytes = 0;
        PeakBytes = 0;
    }

    public void Spend(long steps)
    {
        Steps += steps;
        if (Steps >= _nextCheckpoint)
            Check();
    }

    /// <summary>Pays for temporary memory, and for filling it.</summary>
    public void Allocate(long bytes)
    {
        Bytes += bytes;
        PeakBytes = Math.Max(PeakBytes, Bytes + KeptBytes - _keptBeforeRow);
        if (PeakBytes > maxBytes)
            throw Exceeded($"{maxBytes >> 20} MiB, which depends on tikv.resources.memory");
        Spend(bytes / BytesPerStep);
    }

    /// <summary>Releases the temporary memory that was allocated since a mark, except for a result.</summary>
    public void ReleaseSince(long mark, long resultBytes = 0) => Bytes = Math.Min(Bytes, mark + resultBytes);

    /// <summary>Pays for memory that outlives the row. A negative number releases such memory.</summary>
    public void Keep(long bytes)
    {
        var mark = Bytes;
        Allocate(Math.Max(bytes, 0));
        ReleaseSince(mark);
        KeptBytes += bytes;
    }

    /// <summary>Keeps the temporary memory that was allocated since a mark.</summary>
    public void KeepSince(long mark)
    {
        KeptBytes += Bytes - mark;
        ReleaseSince(mark);
    }

    private static UnsupportedRequestException Exceeded(string limit) =>
        new(
            $"the expressions need too much memory or time for one row (the limit is {limit}): "
                + UnsupportedRequestException.LeaveToTidb
        );

    private void Check()
    {
        var limit = Math.Min(BaseSteps + StepsPerInputByte * _inputBytes, MaxSteps);
        if (Steps > limit)
            throw Exceeded($"{limit} steps");
        _nextCheckpoint = Steps + CheckpointSteps;
        checkpoint?.Invoke(this);
    }
}
