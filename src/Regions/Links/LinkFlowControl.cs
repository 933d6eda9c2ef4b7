using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Regions.Links;

/// <summary>
/// Decides what a store sends to one other store, and when: see docs/internals/links.md. Messages may be lost, and are
/// never resent. Deterministic and thread-safe, except that only one thread may take and stamp batches.
/// </summary>
/// <param name="queuedBytes">The bytes that wait in all links of the store.</param>
/// <param name="incarnation">A random number up to <see cref="long.MaxValue"/>, new for each link.</param>
/// <param name="wake">Schedules calls of <see cref="TakeBatch"/> until it returns null. Called under a lock.</param>
internal sealed class LinkFlowControl(
    LinkLimits limits,
    AtomicCounter queuedBytes,
    ulong incarnation,
    System.Action wake
)
{
    /// <summary>The approximate size of an empty batch.</summary>
    private const int HeaderBytes = 128;

    /// <summary>Limits the memory of small messages, whose objects are much larger than their encoding.</summary>
    private const int MaxMessages = 1 << 16;

    private readonly Lock _gate = new();
    private readonly CongestionWindow _window = new(limits, unchecked((uint)incarnation));
    private readonly LinkQueue _queue = new(limits, incarnation);

    // The messages that found room in the window and the queue empty. On a fast link, these are nearly all.
    private BatchRaftMessage? _ready;
    private int _readyBytes;

    // The last position that a batch has carried, and when.
    private uint _reported;
    private TimeSpan _reportedAt;

    /// <summary>The other store's position, until it is acknowledged; otherwise 0.</summary>
    private uint _received;
    private TimeSpan _emptyAt;
    private bool _isBatchDue;
    private bool _isAcknowledgementDue;
    private bool _isAwake;

    public LinkBacklog Backlog { get; } = new(limits, queuedBytes);

    /// <summary>The number of messages that have found the queue full.</summary>
    public long DroppedMessages { get; private set; }

    /// <summary>The largest number of messages that have waited at one time.</summary>
    public int PeakMessages { get; private set; }

    private bool HasRoom => _queue.Bytes < limits.DropBytes && !Backlog.IsOutOfMemory;

    private bool HasBatch =>
        _isBatchDue || _isAcknowledgementDue || _ready is not null || (_queue.Count > 0 && _window.Room > 0);

    /// <summary>Returns whether the other store has stopped acknowledging batches.</summary>
    public bool IsSilent(TimeSpan now)
    {
        lock (_gate)
            return _window.SilenceAt(now) > limits.MaxWait;
    }

    public void Send(LinkMessage message)
    {
        var bytes = message.EstimateSize();
        lock (_gate)
        {
            var fits = _queue.Count == 0 && _readyBytes + bytes <= Math.Min(_window.Room, 2 * _window.BatchBytes);
            if (fits && message.Body is RaftMessage raft)
            {
                _ready ??= new BatchRaftMessage();
                _ready.Msgs.Add(raft);
                _readyBytes += bytes;
            }
            else if (_queue.Count < MaxMessages && (HasRoom || bytes <= HeaderBytes))
            {
                _queue.Add(message, bytes);
            }
            else
            {
                DroppedMessages++;
            }

            PeakMessages = Math.Max(PeakMessages, _queue.Count + (_ready?.Msgs.Count ?? 0));
            Publish();
            Backlog.Release(bytes);
        }
    }

    /// <summary>Sends a batch for the store's heartbeat, even if the window is full or no message waits.</summary>
    public void SendHeartbeat()
    {
        lock (_gate)
        {
            _isBatchDue = true;
            Publish();
        }
    }

    /// <summary>Returns the next batch, which the caller must stamp and send; null if there is none for now.</summary>
    /// <param name="bytes">The approximate size of its messages.</param>
    public StoreRaftBatch? TakeBatch(out int bytes)
    {
        lock (_gate)
        {
            bytes = _readyBytes;
            _isAwake = HasBatch;
            if (!_isAwake)
                return null;
            var batch = new StoreRaftBatch { Batch = _ready };
            if (_ready is null && _window.Room > 0)
                bytes = _queue.Fill(batch, _window.BatchBytes, _window.MaxWholeBytes);
            _ready = null;
            _readyBytes = 0;
            return batch;
        }
    }

    /// <summary>Counts a batch that is about to be sent, and adds the fields of flow control to it.</summary>
    /// <param name="bytes">The size of its messages after compression.</param>
    public void Stamp(StoreRaftBatch batch, int bytes, TimeSpan now)
    {
        lock (_gate)
        {
            // Two stores must not acknowledge each other's acknowledgements forever.
            var isAwaited = _queue.Count > 0 && (bytes > 0 || _isBatchDue);
            batch.WantsAcknowledgement = _window.Send(HeaderBytes + bytes, isAwaited, now);
            // Most batches of small writes need neither field.
            var unreported = unchecked(_window.Position - _reported);
            if (
                batch.WantsAcknowledgement
                || unreported >= limits.MinWindow / 8
                || now - _reportedAt >= limits.TargetDelay
            )
            {
                batch.Position = _window.Position;
                _reported = _window.Position;
                _reportedAt = now;
            }

            batch.Acknowledged = _received;
            _received = 0;
            _isBatchDue = false;
            _isAcknowledgementDue = false;
            Publish();
        }
    }

    /// <summary>Handles the fields of flow control in a batch from the other store.</summary>
    public void Receive(StoreRaftBatch batch, TimeSpan now)
    {
        lock (_gate)
        {
            if (batch.Position != 0)
                _received = batch.Position;
            _isAcknowledgementDue |= batch.WantsAcknowledgement;
            if (batch.Acknowledged != 0)
                _window.Acknowledge(batch.Acknowledged, now);
            Publish();
        }
    }

    public void Tick(TimeSpan now)
    {
        lock (_gate)
        {
            var silence = _window.SilenceAt(now);
            // The last batches or their acknowledgements may be lost. Another batch then reopens the window.
            _isBatchDue |= _queue.Count > 0 && silence > limits.TargetDelay;
            if (_queue.Count == 0)
                _emptyAt = now;
            if (silence > limits.StallTimeout && now - _emptyAt > limits.StallTimeout)
            {
                _queue.Clear();
                _emptyAt = now;
            }

            _window.ResetIfIdle(now);
            Backlog.DecayReservations();
            Publish();
        }
    }

    private void Publish()
    {
        Backlog.Update(_queue, _window);
        if (_isAwake || !HasBatch)
            return;
        _isAwake = true;
        wake();
    }
}
