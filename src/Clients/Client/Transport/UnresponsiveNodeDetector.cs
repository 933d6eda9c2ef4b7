namespace TiKvActors.Client.Transport;

/// <summary>
/// Detects nodes that have stopped responding, because the process hangs or the network is partitioned. A node that is
/// only slow still responds to probes.
/// </summary>
internal sealed class UnresponsiveNodeDetector
{
    /// <summary>
    /// The number of checks within the time for which a node may be unresponsive. Checks are counted instead of time,
    /// so that a pause of the client itself does not count.
    /// </summary>
    public const int ChecksPerTimeout = 4;

    private int _unanswered;

    /// <summary>Records that the node has sent something, whatever it was. Thread-safe.</summary>
    public void RecordActivity() => Volatile.Write(ref _unanswered, 0);

    /// <summary>
    /// Called at regular intervals, by one thread at a time. If it returns false and a request is waiting, the caller
    /// asks the node whether it is running.
    /// </summary>
    /// <param name="isAwaited">True if a request is waiting for the node.</param>
    /// <returns>True if the node has left all requests unanswered. The count then starts again.</returns>
    public bool Check(bool isAwaited)
    {
        var unanswered = Volatile.Read(ref _unanswered);
        var isSilent = isAwaited && unanswered == ChecksPerTimeout;
        Interlocked.CompareExchange(ref _unanswered, isAwaited && !isSilent ? unanswered + 1 : 0, unanswered);
        return isSilent;
    }
}
