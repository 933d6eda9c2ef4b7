using System.Buffers;
using System.Buffers.Binary;
using System.IO.Compression;
using System.IO.Pipelines;
using Google.Protobuf;
using Grpc.Core;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Node.Grpc.Admission;

/// <summary>
/// Receives, decompresses and parses the messages of one gRPC call, and pays for each step before it takes it. The gRPC
/// package would do all three before a service can object. A stream waits for memory. A unary call is refused instead,
/// because a few unread calls would fill the window of their connection. Methods throw <see cref="RpcException"/>.
/// </summary>
/// <param name="maxBytes">The port's limit for the length of a message.</param>
internal sealed class RequestReader(HttpContext http, CallAccount account, int maxBytes, TimeProvider time)
    : IDisposable
{
    /// <summary>A gRPC message begins with a flag for compression, and its length.</summary>
    public const int HeaderBytes = 5;

    /// <summary>The best compression that DEFLATE can reach.</summary>
    private const long MaxGzipRatio = 1032;

    private const int MaxGzipHeaderBytes = 1 << 10;
    private const string LongerThanTrailer = "it is longer than its gzip trailer says";

    private static readonly double _decompressedPerSecond = (16L << 20) * Environment.ProcessorCount;
    private static readonly TimeSpan _memoryTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan _receiveTimeout = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(20);

    private static readonly Refusal _tooManyLargeCalls = Refusal.Busy(
        "this node has too many large requests in progress (tikv.gateway.max-requests-size)"
    );

    private readonly PipeReader _body = http.Request.BodyReader;
    private ArraySegment<byte> _message = ArraySegment<byte>.Empty;
    private bool _isCompressed;
    private IDisposable? _messageTurn;
    private IDisposable? _objectsTurn;

    // What the current message has taken from the account.
    private int _windowBytes;
    private long _messageBytes;
    private long _requestBytes;

    public CallAccount Account => account;

    /// <summary>The message that was last received. It is valid until the next one is.</summary>
    public ReadOnlySpan<byte> Message => _message;

    /// <summary>The memory of the objects of a unary call's request.</summary>
    public long ObjectBytes { get; private set; }

    public static RequestReader Of(ServerCallContext call) =>
        call.GetHttpContext().Features.GetRequiredFeature<RequestReader>();

    public static RpcException Damaged(string reason) =>
        new(new Status(StatusCode.Internal, $"a message cannot be parsed: {reason}"));

    /// <summary>Reads the only request of a call. Its memory stays reserved until the call ends.</summary>
    /// <param name="takesTurns">True for a request to a region. Call <see cref="EndTurns"/> after its response.</param>
    public async ValueTask<IMessage> ReadSingleAsync(
        ProtobufMeter meter,
        bool takesTurns,
        CancellationToken cancellation
    )
    {
        try
        {
            var length = await ReadHeaderAsync(cancellation) ?? throw Damaged("the call has no message");
            if (takesTurns)
                await TakeTurnAsync(length, mayWait: false, cancellation);
            await ReadBodyAsync(length, mayWait: false, cancellation);
            if (await ReadHeaderAsync(cancellation) is not null)
                throw Damaged("the call has more than one message");
            if (_isCompressed)
                await DecompressAsync(takesTurns, mayWait: false, cancellation);

            var price = PriceOf(meter);
            ObjectBytes = price.ObjectBytes;
            if (takesTurns && account.Budget.Objects is { } objects)
                _objectsTurn = await objects.WaitForTurnAsync(price.ObjectBytes, cancellation);
            await TakeAsync(price.Bytes, mayWait: false, cancellation);
            var request = Parse(meter);
            return account.CheckPlan(request) is { } refusal ? throw new RefusalException(refusal) : request;
        }
        catch
        {
            EndTurns();
            ReleaseMessage();
            throw;
        }
    }

    /// <summary>Reads the next request of a stream, and releases the memory of the previous one.</summary>
    /// <returns>Null at the end of the stream.</returns>
    public async ValueTask<IMessage?> ReadNextAsync(ProtobufMeter meter, CancellationToken cancellation)
    {
        account.Memory.Release(KeepRequest());
        if (!await ReceiveAsync(takesTurn: false, cancellation))
            return null;
        var price = PriceOf(meter);
        await TakeAsync(price.Bytes, mayWait: true, cancellation);
        _requestBytes = price.Bytes;
        return Parse(meter);
    }

    /// <summary>Receives the next <see cref="Message"/> of a stream, without parsing it.</summary>
    /// <returns>False at the end of the stream.</returns>
    public async ValueTask<bool> ReceiveAsync(bool takesTurn, CancellationToken cancellation)
    {
        EndTurns();
        ReleaseMessage();
        account.ReleaseBuffers(_windowBytes);
        _windowBytes = 0;
        if (await ReadHeaderAsync(cancellation) is not { } length)
            return false;

        // Until the next call of this method, the stream may wait while its client fills the window.
        account.TakeBuffers(PortAdmission.WindowBytes, takesTurn ? PortAdmission.BatchStreamsShare : 1);
        _windowBytes = PortAdmission.WindowBytes;
        if (takesTurn)
            await TakeTurnAsync(length, mayWait: true, cancellation);
        await ReadBodyAsync(length, mayWait: true, cancellation);
        if (_isCompressed)
            await DecompressAsync(takesTurn, mayWait: true, cancellation);
        return true;
    }

    /// <summary>Keeps the memory of a stream's current request reserved after the next one is read.</summary>
    /// <returns>The bytes that the caller must release from the account.</returns>
    public long KeepRequest() => Interlocked.Exchange(ref _requestBytes, 0);

    /// <summary>Passes the current message's slot, if it has one, to the caller.</summary>
    public IDisposable? KeepTurn() => Interlocked.Exchange(ref _messageTurn, null);

    public void EndTurns()
    {
        KeepTurn()?.Dispose();
        _objectsTurn?.Dispose();
    }

    /// <summary>
    /// Releases the call's memory. The slot for the objects of a cancelled request is left to expire, because the store
    /// may still be working on them.
    /// </summary>
    public void Dispose()
    {
        KeepTurn()?.Dispose();
        ReleaseMessage();
        account.Dispose();
    }

    private async ValueTask TakeTurnAsync(int length, bool mayWait, CancellationToken cancellation)
    {
        KeepTurn()?.Dispose();
        if (account.Budget.Tenant is not null)
            account.Budget.LastRequestAt = time.GetTimestamp();
        var limiter = mayWait ? account.Budget.Batches : account.Budget.Calls;
        if (limiter.TryTakeTurn(length, out _messageTurn))
            return;
        if (!mayWait)
            throw new RefusalException(_tooManyLargeCalls);
        _messageTurn = await limiter.WaitForTurnAsync(length, cancellation);
    }

    /// <summary>A tenant whose message holds memory must keep sending.</summary>
    private ValueTask<ReadResult> ReadAtLeastAsync(int bytes, CancellationToken cancellation) =>
        _messageBytes == 0 || account.Budget.Tenant is null
            ? _body.ReadAtLeastAsync(bytes, cancellation)
            : ReadWithTimeoutAsync(bytes, cancellation);

    private async ValueTask<ReadResult> ReadWithTimeoutAsync(int bytes, CancellationToken cancellation)
    {
        using var timeout = new CancellationTokenSource(_receiveTimeout, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, timeout.Token);
        try
        {
            return await _body.ReadAtLeastAsync(bytes, either.Token);
        }
        catch (OperationCanceledException) when (timeout.IsCancellationRequested)
        {
            throw new RefusalException(Refusal.Busy("a message arrives too slowly"));
        }
    }

    /// <returns>The length of the message; null at the end of the call's messages.</returns>
    private async ValueTask<int?> ReadHeaderAsync(CancellationToken cancellation)
    {
        var buffer = (await ReadAtLeastAsync(HeaderBytes, cancellation)).Buffer;
        if (buffer.IsEmpty)
        {
            _body.AdvanceTo(buffer.End);
            return null;
        }

        Span<byte> header = stackalloc byte[HeaderBytes];
        CheckComplete(buffer, HeaderBytes);
        Consume(buffer, header);
        if (header[0] > 1)
            throw Damaged("its flag for compression is invalid");
        _isCompressed = header[0] == 1;
        account.UpdateBudget();
        return CheckLength(BinaryPrimitives.ReadUInt32BigEndian(header[1..]));
    }

    /// <summary>
    /// A tenant pays in doubling steps, so that it can reserve memory only by sending bytes. Others pay at once, so
    /// that two long messages never wait for each other.
    /// </summary>
    private async ValueTask ReadBodyAsync(int length, bool mayWait, CancellationToken cancellation)
    {
        if (length == 0)
            return;
        var wanted = Math.Min(length, CallAccount.ShortBytes);
        var buffer = (await ReadAtLeastAsync(wanted, cancellation)).Buffer;
        CheckComplete(buffer, wanted);
        while (wanted < length)
        {
            wanted = account.Budget.Tenant is null ? length : (int)Math.Min(length, 2 * buffer.Length);
            // A pipe returns bytes that are all examined only after it has received more.
            _body.AdvanceTo(buffer.Start, examined: buffer.GetPosition(Math.Min(buffer.Length, length - 1)));
            await PayForMessageAsync(wanted, mayWait, cancellation);
            buffer = (await ReadAtLeastAsync(wanted, cancellation)).Buffer;
            CheckComplete(buffer, wanted);
        }

        _message = MessageBuffers.Rent(length);
        Consume(buffer, _message);
    }

    private void CheckComplete(in ReadOnlySequence<byte> buffer, int length)
    {
        if (buffer.Length >= length)
            return;
        _body.AdvanceTo(buffer.End);
        throw Damaged("it is incomplete");
    }

    private void Consume(in ReadOnlySequence<byte> buffer, Span<byte> destination)
    {
        var consumed = buffer.Slice(0, destination.Length);
        consumed.CopyTo(destination);
        _body.AdvanceTo(consumed.End);
    }

    private int CheckLength(uint length)
    {
        var ofNode = Math.Min(Math.Min(maxBytes, Array.MaxLength), account.Capacity);
        var ofCaller = account.Limits.MaxBytes;
        if (length <= Math.Min(ofNode, ofCaller))
            return (int)length;
        var reason = $"request too large: a message has {length} bytes, the limit is";
        throw new RefusalException(
            ofCaller < ofNode
                ? account.Refuse($"{reason} {ofCaller}")
                : account.Refuse($"{reason} {ofNode} (tikv.grpc.max-receiving-size)", StatusCode.ResourceExhausted)
        );
    }

    private async ValueTask DecompressAsync(bool takesTurn, bool mayWait, CancellationToken cancellation)
    {
        string? encoding = http.Request.Headers.GrpcEncoding;
        if (encoding is null or "identity")
            throw Damaged("it is compressed, but the call has no grpc-encoding");
        if (encoding != "gzip")
            throw new RpcException(new Status(StatusCode.Unimplemented, "the only supported grpc-encoding is gzip"));
        if (_message.Count < sizeof(uint))
            throw Damaged("it is not valid gzip");

        // gzip ends with the length of its content (RFC 1952).
        var length = CheckLength(BinaryPrimitives.ReadUInt32LittleEndian(Message[^sizeof(uint)..]));
        if (length > MaxGzipRatio * _message.Count)
            throw Damaged("it is not valid gzip");
        if (_message.Count > (2L * length) + MaxGzipHeaderBytes)
            throw Damaged(LongerThanTrailer);

        var delay = TakeDecompression(length);
        try
        {
            var ofEarlierMessages = delay.TotalSeconds - (length / _decompressedPerSecond);
            if (!mayWait && ofEarlierMessages > 1)
                throw new RefusalException(Refusal.Busy("this caller has too many compressed requests in progress"));
            await Task.Delay(delay, time, cancellation);
            if (takesTurn)
                await TakeTurnAsync(length, mayWait, cancellation);
            await PayForMessageAsync(length, mayWait, cancellation);
        }
        catch
        {
            // Without this refund, each retry would delay the next one.
            TakeDecompression(-length);
            throw;
        }

        ReplaceMessage(Decompress(length));
    }

    /// <returns>The time until the caller's rate allows the bytes.</returns>
    private TimeSpan TakeDecompression(int bytes)
    {
        var debt = account.Budget.Decompression?.Take(_decompressedPerSecond, time.GetElapsedTime(0), bytes) ?? 0;
        return TimeSpan.FromSeconds(debt / _decompressedPerSecond);
    }

    private ArraySegment<byte> Decompress(int length)
    {
        var content = MessageBuffers.Rent(length);
        using var gzip = new GZipStream(
            new MemoryStream(_message.Array!, 0, _message.Count),
            CompressionMode.Decompress
        );
        try
        {
            gzip.ReadExactly(content);
            return gzip.ReadByte() < 0 ? content : throw Damaged(LongerThanTrailer);
        }
        catch (Exception e) when (e is InvalidDataException or EndOfStreamException)
        {
            throw Damaged("it is not valid gzip");
        }
    }

    private async ValueTask PayForMessageAsync(int length, bool mayWait, CancellationToken cancellation)
    {
        var bytes = Math.Min(MessageBuffers.SizeFor(length), account.Capacity);
        if (bytes <= Math.Max(CallAccount.ShortBytes, _messageBytes))
            return;
        await TakeAsync(bytes - _messageBytes, mayWait, cancellation);
        _messageBytes = bytes;
    }

    private async ValueTask TakeAsync(long bytes, bool mayWait, CancellationToken cancellation)
    {
        for (var waited = TimeSpan.Zero; !account.TryTake(bytes); waited += _pollInterval)
        {
            // The timeout also ends a deadlock of streams that each hold a message.
            if (!mayWait || waited >= _memoryTimeout)
                throw new RefusalException(Refusal.NoMemory);
            await Task.Delay(_pollInterval, time, cancellation);
        }
    }

    private RequestPrice PriceOf(ProtobufMeter meter)
    {
        try
        {
            var price = account.PriceOf(meter, Message);
            return price.Refusal is { } refusal ? throw new RefusalException(refusal) : price;
        }
        catch (InvalidDataException e)
        {
            throw Damaged(e.Message);
        }
    }

    private IMessage Parse(ProtobufMeter meter)
    {
        try
        {
            return meter.DiscardingParser.ParseFrom(Message);
        }
        catch (InvalidProtocolBufferException e)
        {
            throw Damaged(e.Message);
        }
        finally
        {
            ReleaseMessage();
        }
    }

    private void ReleaseMessage()
    {
        ReplaceMessage(ArraySegment<byte>.Empty);
        account.Memory.Release(_messageBytes);
        _messageBytes = 0;
    }

    private void ReplaceMessage(ArraySegment<byte> message)
    {
        MessageBuffers.Return(_message);
        _message = message;
    }
}
