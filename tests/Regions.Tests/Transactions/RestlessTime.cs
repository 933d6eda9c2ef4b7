namespace TiKvActors.Regions.Tests.Transactions;

/// <summary>Advances whenever it is read.</summary>
internal sealed class RestlessTime : TimeProvider
{
    private long _now;

    public int StepMillis { get; set; } = 1;

    public override long TimestampFrequency => 1000;

    public override long GetTimestamp() => _now += StepMillis;

    public override DateTimeOffset GetUtcNow() => RecordedRequest.Now;
}
