namespace TiKvActors.Client.Transport;

/// <summary>
/// Delays the sending of a batch until the callers that have just been answered have resumed. Thread-safe.
/// <para>
/// One response often answers many callers, and each of them makes its next request immediately. The first of these
/// requests schedules the sending of a batch. This queue runs the other callers first, so their requests join that
/// batch. A single write costs a store nearly as much as a whole batch.
/// </para>
/// </summary>
internal interface IContinuationQueue
{
    /// <summary>Queues a caller: <paramref name="resume"/> runs the caller up to its next await.</summary>
    void AddCaller(Action resume);

    /// <summary>Runs <paramref name="send"/> after the callers that are queued now.</summary>
    void AddSender(Action send);
}
