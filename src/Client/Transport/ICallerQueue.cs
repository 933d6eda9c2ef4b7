namespace TiKvActors.Client.Transport;

/// <summary>
/// Runs the senders of batches after the callers that have just been answered. Thread-safe.
/// <para>
/// Callers that are answered together usually send their next requests together, and a single write costs a store nearly as much as a batch. The first of
/// these callers queues a sender behind the others. The sender then finds the whole batch, without a timer.
/// </para>
/// </summary>
internal interface ICallerQueue
{
    /// <summary>Queues the turn of a caller: <paramref name="resume"/> runs the caller up to its next await.</summary>
    void AddCaller(Action resume);

    /// <summary>Runs <paramref name="send"/> after the turns that are queued now.</summary>
    void AddSender(Action send);
}
