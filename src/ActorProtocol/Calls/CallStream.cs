using System.Threading.Channels;
using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Protocol;

namespace TiKvActors.ActorProtocol.Calls;

/// <summary>
/// One end of a call on a <see cref="CallConnection"/>. One thread may read while another writes. Both throw an
/// <see cref="IOException"/> if the connection is lost. Disposal cancels a call that has not ended.
/// </summary>
internal sealed class CallStream(CallConnection connection, ulong id) : Stream
{
    /// <summary>Leaves room for the actors' paths in Akka.Remote's smallest frame, which has 32,000 bytes.</summary>
    public const int MaxDataBytes = 28 << 10;

    /// <summary>The most bytes that the peer may not have read. Akka.Remote would queue any amount.</summary>
    public const int WindowBytes = 1 << 20;

    // The reader continues on the actor's thread, which saves waking another.
    private readonly Channel<ByteString> _received = Channel.CreateUnbounded<ByteString>(
        new() { SingleReader = true, AllowSynchronousContinuations = true }
    );
    private readonly SemaphoreSlim _room = new(0);
    private readonly CancellationTokenSource _ended = new();
    private ReadOnlyMemory<byte> _current;
    private int _unreportedBytes;
    private int _unreadBytes;
    private volatile IOException? _failure;

    public ulong Id => id;

    /// <summary>The fields of the call's first frame, until the connection has sent them.</summary>
    public CallFrame? Header { get; set; }

    /// <summary>Gets the status with which the peer ends the call, before the reader reaches the end.</summary>
    public Action<CallStatus>? OnStatus { get; set; }

    /// <summary>Cancelled when either side has ended the call, or the connection is lost.</summary>
    public CancellationToken Ended => _ended.Token;

    public override bool CanRead => true;

    public override bool CanWrite => true;

    public override bool CanSeek => false;

    public override long Length => throw new NotSupportedException();

    public override long Position
    {
        get => throw new NotSupportedException();
        set => throw new NotSupportedException();
    }

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        while (_current.IsEmpty)
        {
            if (_received.Reader.TryRead(out var data))
                _current = data.Memory;
            else if (!await _received.Reader.WaitToReadAsync(cancellationToken).ConfigureAwait(false))
                return 0;
        }

        var count = Math.Min(buffer.Length, _current.Length);
        _current[..count].CopyTo(buffer);
        _current = _current[count..];
        _unreportedBytes += count;
        if (_unreportedBytes >= WindowBytes / 4)
        {
            connection.TrySend(this, new CallFrame { ReadBytes = (uint)_unreportedBytes });
            _unreportedBytes = 0;
        }

        return count;
    }

    public override async ValueTask WriteAsync(
        ReadOnlyMemory<byte> buffer,
        CancellationToken cancellationToken = default
    )
    {
        while (!buffer.IsEmpty)
        {
            while (Volatile.Read(ref _unreadBytes) >= WindowBytes && !_ended.IsCancellationRequested)
                await _room.WaitAsync(cancellationToken).ConfigureAwait(false);
            var count = Math.Min(buffer.Length, MaxDataBytes);
            Interlocked.Add(ref _unreadBytes, count);
            if (!connection.TrySend(this, new CallFrame { Data = ByteString.CopyFrom(buffer.Span[..count]) }))
                throw _failure ?? new IOException("the call has ended");
            buffer = buffer[count..];
        }
    }

    /// <summary>Tells the peer that no more data follows.</summary>
    public void EndData() => connection.TrySend(this, new CallFrame { EndsData = true });

    /// <summary>Ends the call, unless it has ended.</summary>
    public void End(CallStatus status)
    {
        if (connection.TrySend(this, new CallFrame { Status = status }))
            Complete(new IOException("the call has ended"));
    }

    /// <summary>Takes a frame of the peer. Only the connection may call it.</summary>
    public void Receive(CallFrame frame)
    {
        if (frame.ReadBytes > 0)
        {
            Interlocked.Add(ref _unreadBytes, -(int)frame.ReadBytes);
            WakeWriter();
        }

        if (!frame.Data.IsEmpty)
            _received.Writer.TryWrite(frame.Data);
        if (frame.EndsData)
            _received.Writer.TryComplete();
        if (frame.Status is { } status)
        {
            OnStatus?.Invoke(status);
            Complete(failure: null);
        }
    }

    /// <summary>Ends both directions. The connection must have forgotten the call.</summary>
    /// <param name="failure">What the reader gets after the data that has arrived; null for the stream's end.</param>
    public void Complete(IOException? failure)
    {
        _failure = failure;
        _ = _ended.CancelAsync();
        WakeWriter();
        _received.Writer.TryComplete(failure);
    }

    public override Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public override void Flush() { }

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    protected override void Dispose(bool disposing)
    {
        End(new CallStatus { Code = (int)StatusCode.Cancelled });
        base.Dispose(disposing);
    }

    private void WakeWriter()
    {
        if (_room.CurrentCount == 0)
            _room.Release();
    }
}
