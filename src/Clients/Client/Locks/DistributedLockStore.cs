using System.Text.Json;
using Microsoft.Extensions.Logging;
using TiKvActors.Client.Watches;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Locks;

/// <summary>A lease that the cluster has confirmed.</summary>
/// <param name="RequestedAt">
/// The holder's clocks before it asked for the lease, and so before the lease began.
/// </param>
internal sealed record LeaseGrant(LockHolder Holder, LeaseClockReading RequestedAt);

/// <summary>
/// Changes the <see cref="DistributedLockState"/> of one lock. Each change is an idempotent transaction. Thread-safe.
/// </summary>
internal sealed partial class DistributedLockStore(
    string name,
    ITikvClient client,
    TikvLockOptions options,
    ILogger log
)
{
    private static readonly TimeSpan _firstPause = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan _longestPause = TimeSpan.FromMilliseconds(250);

    private readonly TikvBytes _key = options.KeyPrefix + name;

    public string Name => name;

    public TikvLockOptions Options => options;

    /// <summary>Returns how much longer a holder may rely on a lease.</summary>
    public TimeSpan TimeLeft(LeaseGrant grant) => options.LeaseDuration - options.Renewal - AgeOf(grant);

    public TimeSpan AgeOf(LeaseGrant grant) => LeaseClockReading.Read(options.TimeProvider).Since(grant.RequestedAt);

    public TimeoutException TimedOut(TimeSpan? timeout) => new($"the lock \"{name}\" was still taken after {timeout}");

    /// <returns>Null if others have held the lock until the timeout.</returns>
    public async Task<LeaseGrant?> AcquireAsync(
        LockMode mode,
        int maxHolders,
        TimeSpan timeout,
        CancellationToken cancellationToken
    )
    {
        var id = Guid.NewGuid();
        try
        {
            return await WaitForGrantAsync(
                    id,
                    (record, token, now) =>
                        record.Acquire(Candidate(id, mode, token, now), maxHolders, timeout != TimeSpan.Zero, now),
                    timeout,
                    cancellationToken
                )
                .ConfigureAwait(false);
        }
        catch (Exception e)
            when (e is TikvException { IsTransient: true } or UndeterminedException or OperationCanceledException)
        {
            // An attempt whose response was lost may have taken the lock. If it arrives even later than this, its lease
            // has to expire.
            _ = ReleaseAsync(id, "withdraw the request for");
            throw;
        }
    }

    /// <returns>Null if readers have held the lock until the timeout.</returns>
    /// <exception cref="LockLostException">The holder has lost the lock.</exception>
    public Task<LeaseGrant?> UpgradeAsync(Guid id, TimeSpan timeout, CancellationToken cancellationToken) =>
        WaitForGrantAsync(
            id,
            (record, token, now) =>
                record.Find(id) is null
                    ? throw new LockLostException(name)
                    : record.Acquire(Candidate(id, LockMode.Exclusive, token, now), 1, timeout != TimeSpan.Zero, now),
            timeout,
            cancellationToken
        );

    /// <returns>Null if the holder has lost the lock.</returns>
    public Task<LeaseGrant?> RenewAsync(Guid id, CancellationToken cancellationToken) =>
        ChangeAsync(id, (record, _, now) => record.Renew(id, now + options.LeaseDuration), cancellationToken);

    /// <returns>False if that has failed, which is logged. The lease then expires.</returns>
    public async Task<bool> ReleaseAsync(Guid id, string stepInLog)
    {
        try
        {
            await ChangeAsync(id, (record, _, _) => record.Release(id), CancellationToken.None).ConfigureAwait(false);
            return true;
        }
        catch (Exception e) when (e is TikvException or ObjectDisposedException or InvalidDataException)
        {
            LogFailure(stepInLog, name, e.Message);
            return false;
        }
    }

    /// <summary>Returns a holder whose lease has not expired; null if none.</summary>
    public async Task<LockHolder?> FindHolderAsync(CancellationToken cancellationToken)
    {
        using var snapshot = await client.Transactions.SnapshotAsync(cancellationToken).ConfigureAwait(false);
        var record = Parse(await snapshot.GetAsync(_key, cancellationToken).ConfigureAwait(false));
        return Array.Find(record.Holders, holder => holder.Expires > TimestampLayout.TimeOf(snapshot.Timestamp));
    }

    [LoggerMessage(1, LogLevel.Warning, "Could not {Step} the lock \"{Name}\": {Reason}")]
    public partial void LogFailure(string step, string name, string reason);

    [LoggerMessage(2, LogLevel.Warning, "The lock \"{Name}\" is lost, because its lease could not be renewed")]
    public partial void LogLoss(string name);

    private async Task<LeaseGrant?> WaitForGrantAsync(
        Guid id,
        Step step,
        TimeSpan timeout,
        CancellationToken cancellationToken
    )
    {
        if (timeout == Timeout.InfiniteTimeSpan)
            timeout = TimeSpan.MaxValue;
        ArgumentOutOfRangeException.ThrowIfLessThan(timeout, TimeSpan.Zero);
        var began = options.TimeProvider.GetTimestamp();
        using var changes = new ChangeSignal(client, KeyRange.Key(_key), options.TimeProvider);
        var untilExpiry = TimeSpan.Zero;
        for (var pause = _firstPause; ; pause = Durations.Min(pause * 2, _longestPause))
        {
            try
            {
                var grant = await ChangeAsync(id, StepAndNoteExpiry, cancellationToken).ConfigureAwait(false);
                if (grant is null && Remaining() <= TimeSpan.Zero)
                    return null;
                // A grant that arrives too late for its first renewal is requested again.
                if (grant is not null && TimeLeft(grant) > options.Renewal / 2)
                    return grant;
                if (grant is not null)
                    throw new DeadlineExceededException(
                        $"acquiring the lock \"{name}\" took most of its lease: increase LeaseDuration"
                    );
            }
            catch (TikvException e) when ((e.IsTransient || e is UndeterminedException) && Remaining() > TimeSpan.Zero)
            {
                LogFailure("acquire", name, e.Message);
                untilExpiry = pause;
            }

            if (Remaining() is { Ticks: > 0 } left)
                await changes
                    .WaitAsync(Durations.Min(pause, left), Durations.Min(untilExpiry, left), cancellationToken)
                    .ConfigureAwait(false);
        }

        DistributedLockState StepAndNoteExpiry(DistributedLockState record, long token, DateTimeOffset now)
        {
            var after = step(record, token, now);
            untilExpiry = Durations.Min(after.NextExpiry(now) - now, options.LeaseDuration) + _firstPause;
            return after;
        }

        TimeSpan Remaining() => timeout - options.TimeProvider.GetElapsedTime(began);
    }

    /// <returns>The lease that the step has given to the holder; null if it has given none.</returns>
    private Task<LeaseGrant?> ChangeAsync(Guid id, Step step, CancellationToken cancellationToken) =>
        client.Transactions.RunAsync(
            async transaction =>
            {
                var requestedAt = LeaseClockReading.Read(options.TimeProvider);
                var before = Parse(await transaction.GetAsync(_key, cancellationToken).ConfigureAwait(false));
                var after = step(
                    before,
                    (long)transaction.ReadTimestamp,
                    TimestampLayout.TimeOf(transaction.ReadTimestamp)
                );
                if (ReferenceEquals(after, before))
                    return null;
                if (
                    after.Holders.Length > 0
                    || after.WriterWaitsUntil > TimestampLayout.TimeOf(transaction.ReadTimestamp)
                )
                    await transaction
                        .PutAsync(
                            _key,
                            JsonSerializer.SerializeToUtf8Bytes(after, LockJson.Default.DistributedLockState)
                        )
                        .ConfigureAwait(false);
                else
                    await transaction.DeleteAsync(_key).ConfigureAwait(false);
                return after.Find(id) is { } holder && !ReferenceEquals(holder, before.Find(id))
                    ? new LeaseGrant(holder, requestedAt)
                    : null;
            },
            TransactionOptions.Internal,
            cancellationToken
        );

    private LockHolder Candidate(Guid id, LockMode mode, long token, DateTimeOffset now) =>
        new(id, options.Owner, mode, token, now + options.LeaseDuration);

    private DistributedLockState Parse(byte[]? value)
    {
        try
        {
            return value is null
                ? DistributedLockState.Free
                : JsonSerializer.Deserialize(value, LockJson.Default.DistributedLockState) ?? DistributedLockState.Free;
        }
        catch (JsonException e)
        {
            throw new InvalidDataException($"the key {_key} is not a lock: give the locks another KeyPrefix", e);
        }
    }

    private delegate DistributedLockState Step(DistributedLockState record, long token, DateTimeOffset now);
}
