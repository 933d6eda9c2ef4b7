using System.Diagnostics;
using TiKvActors.Protocol;

namespace TiKvActors.ActorProtocol.Calls;

/// <summary>
/// One end of a connection between a client and a node, whose frames are actor messages. Akka may lose those, and
/// nothing is sent twice. So after a loss the connection closes, and all its calls fail. One thread passes it what
/// arrives. Everything else is thread-safe.
/// </summary>
/// <param name="send">Sends a frame without waiting. Frames must arrive in this order, or not at all.</param>
/// <param name="serve">Gets each call that the peer starts; null on a client.</param>
internal sealed class CallConnection(Action<CallFrame> send, Action<CallStream, CallFrame>? serve = null)
{
    /// <summary>The time between two calls of <see cref="Tick"/>.</summary>
    public static readonly TimeSpan TickInterval = TimeSpan.FromSeconds(3);

    /// <summary>Ticks are counted instead of time, so that a pause of this process does not count.</summary>
    private const int MaxSilentTicks = 4;

    private readonly Lock _gate = new();
    private readonly Dictionary<ulong, CallStream> _calls = [];
    private readonly TaskCompletionSource<IOException> _closed = new(
        TaskCreationOptions.RunContinuationsAsynchronously
    );
    private ulong _lastCallId;
    private ulong _sent;
    private ulong _received;
    private int _silentTicks;
    private IOException? _failure;

    /// <summary>Completes with the reason when the connection has closed.</summary>
    public Task<IOException> Closed => _closed.Task;

    /// <summary>Starts a call. The peer learns of it with its first data.</summary>
    /// <param name="timeout">Null if the call has no deadline.</param>
    /// <exception cref="IOException">The connection is closed.</exception>
    public CallStream Start(string method, TimeSpan? timeout, Action<CallStatus> onStatus)
    {
        var millis = timeout is { } time ? (ulong)Math.Max(1, time.TotalMilliseconds) : 0;
        lock (_gate)
        {
            if (_failure is not null)
                throw _failure;
            _lastCallId++;
            return _calls[_lastCallId] = new CallStream(this, _lastCallId)
            {
                Header = new CallFrame { Method = method, TimeoutMillis = millis },
                OnStatus = onStatus,
            };
        }
    }

    /// <returns>False if the call has ended.</returns>
    public bool TrySend(CallStream call, CallFrame frame)
    {
        lock (_gate)
        {
            var isOpen = frame.Status is null ? _calls.ContainsKey(call.Id) : _calls.Remove(call.Id);
            if (!isOpen)
                return false;
            frame.CallId = call.Id;
            frame.MergeFrom(call.Header);
            call.Header = null;
            Send(frame);
            return true;
        }
    }

    public void Receive(CallFrame frame)
    {
        _silentTicks = 0;
        _received++;
        if (frame.CloseReason.Length > 0)
            Break(new IOException(frame.CloseReason));
        else if (frame.Sequence != _received)
            Close("a message was lost");
        else if (frame.CallId != 0)
            Deliver(frame);
    }

    /// <summary>Shows the peer that this end runs, and closes the connection after a long silence.</summary>
    public void Tick()
    {
        _silentTicks++;
        if (_silentTicks > MaxSilentTicks)
            Close($"no message for {(MaxSilentTicks * TickInterval).TotalSeconds} s");
        lock (_gate)
            Send(new CallFrame());
    }

    /// <summary>Closes the connection, and tells the peer why.</summary>
    public void Close(string reason)
    {
        lock (_gate)
            Send(new CallFrame { CloseReason = reason });
        Break(new IOException(reason));
    }

    /// <summary>Closes the connection without a message, because the peer knows or can't be reached.</summary>
    public void Break(IOException reason)
    {
        CallStream[] calls;
        lock (_gate)
        {
            if (_failure is not null)
                return;
            _failure = reason;
            calls = [.. _calls.Values];
            _calls.Clear();
        }

        // First, so that a caller that retries opens a new connection.
        _closed.SetResult(reason);
        foreach (var call in calls)
            call.Complete(reason);
    }

    private void Deliver(CallFrame frame)
    {
        CallStream? call;
        var isNew = serve is not null && frame is { Method.Length: > 0, Status: null };
        lock (_gate)
        {
            if (_failure is not null)
                return;
            if (isNew)
                _calls[frame.CallId] = new CallStream(this, frame.CallId);
            call = _calls.GetValueOrDefault(frame.CallId);
            if (frame.Status is not null)
                _calls.Remove(frame.CallId);
        }

        call?.Receive(frame);
        if (isNew)
            serve!(call!, frame);
    }

    private void Send(CallFrame frame)
    {
        Debug.Assert(_gate.IsHeldByCurrentThread);
        if (_failure is not null)
            return;
        _sent++;
        frame.Sequence = _sent;
        send(frame);
    }
}
