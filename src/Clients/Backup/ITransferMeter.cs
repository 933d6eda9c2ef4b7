namespace TiKvActors.Backup;

/// <summary>Receives progress reports from a transfer, and limits its rate.</summary>
internal interface ITransferMeter
{
    /// <summary>
    /// The size of one request or response. At a low rate it is small, so that other requests wait only briefly.
    /// </summary>
    int BatchBytes { get; }

    void Add(long keys, long bytes);

    /// <summary>Records a step that adds no progress, so that a job in another process keeps waiting.</summary>
    Task KeepAliveAsync(CancellationToken cancellation);

    /// <summary>Adds to the progress, and waits for the rate limit.</summary>
    Task AddAndThrottleAsync(long keys, long bytes, CancellationToken cancellation);
}
