using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using Change = TiKvActors.Protocol.ChangeBatch.Types.Change;
using Update = TiKvActors.Protocol.ChangeBatch.Types.Update;

namespace TiKvActors.Node.Watches;

/// <summary>
/// Packs the updates of one watch into batches, and sends each when its subscriber has acknowledged the one before.
/// </summary>
internal sealed class ActorWatch(SubscribeRequest request, long maxMessageBytes, Action<ChangeBatch> send)
{
    /// <summary>The largest message that fits into a frame with Akka's default settings.</summary>
    private const int DefaultMessageBytes = 100_000;

    /// <summary>Room for what a batch has besides its changes.</summary>
    private const int HeadroomBytes = 2048;

    /// <summary>A node runs many watches, so each gets less than in an application.</summary>
    private const int BufferBytes = 16 << 20;

    private static readonly TimeSpan _timeout = TimeSpan.FromMinutes(5);

    /// <summary>The longest time without a batch, so that each side notices when the other is gone.</summary>
    private static readonly TimeSpan _maxQuiet = TimeSpan.FromSeconds(2);

    private readonly long _limit =
        Math.Min(request.MaxResponseBytes == 0 ? DefaultMessageBytes : request.MaxResponseBytes, maxMessageBytes)
        - HeadroomBytes;
    private readonly CancellationTokenSource _end = new();
    private readonly SemaphoreSlim _acknowledged = new(0);
    private ChangeBatch _batch = new() { Id = request.Id, Number = 1 };
    private long _bytes;
    private string _cursor = request.From;

    /// <summary>The number of the batch that is not acknowledged yet; 0 if none.</summary>
    private ulong _awaited;

    /// <summary>Records that the subscriber has processed a batch. Thread-safe.</summary>
    public void Acknowledge(ulong number)
    {
        if (number != 0 && Interlocked.CompareExchange(ref _awaited, 0, number) == number)
            _acknowledged.Release();
    }

    /// <summary>Cancels the watch. Thread-safe.</summary>
    public void Stop() => _ = _end.CancelAsync();

    /// <summary>Runs until it is stopped or fails.</summary>
    public async Task RunAsync(ITikvClient client)
    {
        var options = new WatchOptions
        {
            Raw = request.Raw,
            Ordered = request.Ordered,
            From = request.From.Length > 0 ? WatchCursor.Parse(request.From) : null,
            CurrentValues = request.CurrentValues,
            PreviousValues = request.PreviousValues,
            KeysOnly = request.KeysOnly,
            MaxBufferBytes = BufferBytes,
        };
        var updates = client
            .WatchAsync(new KeyRange(request.StartKey.Memory, request.EndKey.Memory), options)
            .GetAsyncEnumerator(_end.Token);
        Task next = Task.CompletedTask;
        try
        {
            while (true)
            {
                // A batch takes all updates that are there already.
                next = updates.MoveNextAsync().AsTask();
                if (!next.IsCompletedSuccessfully || _bytes > _limit)
                    await SendAsync().ConfigureAwait(false);
                while (!await CompletesSoonAsync(next).ConfigureAwait(false))
                {
                    _batch.Updates.Add(new Update { Cursor = _cursor, IsPartial = true });
                    await SendAsync().ConfigureAwait(false);
                }

                await next.ConfigureAwait(false);
                await AddAsync(updates.Current).ConfigureAwait(false);
            }
        }
        finally
        {
            await _end.CancelAsync().ConfigureAwait(false);
            await next.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await updates.DisposeAsync().ConfigureAwait(false);
        }
    }

    private static async Task<bool> CompletesSoonAsync(Task next)
    {
        await next.WaitAsync(_maxQuiet).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return next.IsCompleted;
    }

    private async Task AddAsync(WatchUpdate update)
    {
        var part = new Update { IsPartial = true };
        foreach (var change in update.Changes.Select(ToMessage))
        {
            var bytes = CodedOutputStream.ComputeMessageSize(change) + 1;
            if (_bytes + bytes > _limit)
            {
                if (part.Changes.Count > 0)
                    _batch.Updates.Add(part);
                await SendAsync().ConfigureAwait(false);
                part = new Update { IsPartial = true };
            }

            if (bytes > _limit)
            {
                throw new InvalidRequestException(
                    $"a change of key {KeyText.Brief(change.Key.Span)} has {bytes} bytes, but there is room for "
                        + $"{Math.Max(0, _limit)}: raise max_response_bytes and the frame size, or set keys_only"
                );
            }

            part.Changes.Add(change);
            _bytes += bytes;
        }

        var rest = new Update
        {
            Cursor = $"{update.Cursor}",
            WaitingFor = string.Concat((update.WaitingFor ?? "").EnumerateRunes().Take(300)),
        };
        _cursor = rest.Cursor;
        part.Cursor = rest.Cursor;
        part.WaitingFor = rest.WaitingFor;
        part.IsPartial = update.IsPartial;
        _batch.Updates.Add(part);
        _bytes += rest.CalculateSize() + sizeof(long);
    }

    private async Task SendAsync()
    {
        if (_batch.Updates.Count == 0)
            return;
        Volatile.Write(ref _awaited, _batch.Number);
        send(_batch);
        if (!await _acknowledged.WaitAsync(_timeout, _end.Token).ConfigureAwait(false))
            throw new TimeoutException(
                $"no NextChangesRequest has followed batch {_batch.Number} within {_timeout.TotalMinutes} minutes"
            );
        _batch = new ChangeBatch { Id = request.Id, Number = _batch.Number + 1 };
        _bytes = 0;
    }

    private static Change ToMessage(KeyChange change)
    {
        var message = new Change
        {
            Kind = (Change.Types.Kind)change.Kind,
            Key = UnsafeByteOperations.UnsafeWrap(change.Key.Memory),
            EndKey = UnsafeByteOperations.UnsafeWrap(change.EndKey.Memory),
            Value = UnsafeByteOperations.UnsafeWrap(change.Value.Memory),
            StartTimestamp = change.StartTimestamp,
            CommitTimestamp = change.CommitTimestamp,
            ExpiresAt = change.ExpiresAt?.ToUnixTimeSeconds() ?? 0,
        };
        if (change.PreviousValue is { } previous)
            message.PreviousValue = UnsafeByteOperations.UnsafeWrap(previous.Memory);
        return message;
    }
}
