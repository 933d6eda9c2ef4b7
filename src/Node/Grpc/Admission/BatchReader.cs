using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Serialization;
using TiKvActors.Protocol.Tikvpb;
using Command = TiKvActors.Protocol.Tikvpb.BatchCommandsRequest.Types.Request;

namespace TiKvActors.Node.Grpc.Admission;

/// <summary>
/// Parses the messages of a <c>BatchCommands</c> stream one request at a time. Clients batch whatever is waiting, so
/// each request is admitted or refused on its own, and a long batch is passed on in parts.
/// </summary>
/// <param name="screen">Returns the response to a parsed request that may not go to the store, or null.</param>
internal sealed class BatchReader(RequestReader reader, Func<IRegionRequest, IRegionResponse?> screen)
{
    private const int MaxPartRequests = 256;
    private const int MaxPartBytes = 2 << 20;
    private const int MaxUnmeasuredBytes = 512;

    // The tags of a BatchCommandsRequest.
    private const int RequestTag = 0x0A;
    private const int IdTag = 0x10;
    private const int PackedIdsTag = 0x12;

    private static readonly ProtobufMeter _meter = ProtobufMeter.Of(Command.Descriptor);

    private readonly CallAccount _account = reader.Account;

    // The current message: where its requests are, their ids, and the positions of two of them.
    private readonly List<(int Start, int Length)> _requests = [];
    private readonly List<ulong> _ids = [];
    private int _largest;
    private int _next;

    /// <summary>An id without a request stands for an empty one.</summary>
    private ReadOnlySpan<byte> Next =>
        _next < _requests.Count ? reader.Message.Slice(_requests[_next].Start, _requests[_next].Length) : [];

    /// <returns>Null at the end of the stream.</returns>
    /// <exception cref="global::Grpc.Core.RpcException">A message is damaged, or is refused as a whole.</exception>
    public async ValueTask<BatchPart?> ReadAsync(CancellationToken cancellation)
    {
        try
        {
            // Let other calls use this thread between the parts of a message.
            if (_next < _ids.Count)
                await Task.Yield();
            while (_next == _ids.Count)
            {
                ClearIndex();
                if (!await reader.ReceiveAsync(takesTurn: true, cancellation))
                    return null;
                BuildIndex();
            }

            return await ReadPartAsync(cancellation);
        }
        catch (Exception e) when (e is InvalidDataException or InvalidProtocolBufferException)
        {
            throw RequestReader.Damaged(e.Message);
        }
    }

    private async ValueTask<BatchPart> ReadPartAsync(CancellationToken cancellation)
    {
        var first = _next;
        var end = Math.Min(_ids.Count, first + MaxPartRequests);
        var part = new BatchPart(_account.Budget.Tenant, end - first);
        for (var bytes = 0L; _next < end && bytes < MaxPartBytes; _next++)
        {
            var price = IsFreeGet(Next) ? default : _account.PriceOf(_meter, Next);
            IDisposable? turn = null;
            if (_account.Budget.Objects is { } objects && !objects.TryTakeTurn(price.ObjectBytes, out turn))
            {
                // The slots may belong to this part, so it is submitted first.
                if (_next > first)
                    break;
                turn = await objects.WaitForTurnAsync(price.ObjectBytes, cancellation);
            }

            if (!TryAdmit(part, price, turn))
                turn?.Dispose();
            bytes += Next.Length + price.ObjectBytes;
        }

        return part;
    }

    /// <summary>A short get has few objects, so a trusted caller's needs no pass of the meter.</summary>
    private bool IsFreeGet(ReadOnlySpan<byte> command)
    {
        if (_account.Budget.Tenant is not null || command.Length is 0 or > MaxUnmeasuredBytes)
            return false;
        var rest = command;
        var number = WireFormat.GetTagFieldNumber((uint)ProtobufFields.Read(ref rest, out _));
        return number is Command.RawGetFieldNumber or Command.GetFieldNumber
            && rest.IsEmpty
            && !ProtobufLengths.MayOverflow(command);
    }

    /// <summary>Adds the next request to a part, or else its refusal.</summary>
    private bool TryAdmit(BatchPart part, RequestPrice price, IDisposable? turn)
    {
        var id = _ids[_next];
        if (price.Refusal is not null || !_account.TryTake(price.Bytes))
        {
            part.Refuse(id, RespondUnparsed(price.Refusal ?? Refusal.NoMemory));
            return false;
        }

        var command = (Command)_meter.DiscardingParser.ParseFrom(Next);
        if (Screen(command) is { } response)
        {
            _account.Memory.Release(price.Bytes);
            part.Refuse(id, response);
            return false;
        }

        part.Admit(id, command, price.ObjectBytes);
        var messageTurn = _next == _largest ? reader.KeepTurn() : null;
        if (price.Bytes > 0 || messageTurn is not null)
            part.Charges.Add(new RequestCharge(id, _account.Memory, price.Bytes, turn, messageTurn));
        return true;
    }

    /// <returns>Null if the command goes to the store.</returns>
    private BatchCommandsResponse.Types.Response? Screen(Command command)
    {
        var message = command.Message();
        if (message is not IRegionRequest request)
            return message is null ? UnsupportedCommands.Respond(CaseOf(Next)) : null;
        var response = screen(request) ?? _account.CheckPlan(request)?.ToResponse(request.Descriptor.Parser);
        return response is null ? null : BatchCommandsCases.ToResponse(response);
    }

    private static int CaseOf(ReadOnlySpan<byte> command) =>
        command.IsEmpty ? 0 : WireFormat.GetTagFieldNumber((uint)ProtobufFields.Read(ref command, out _));

    private BatchCommandsResponse.Types.Response RespondUnparsed(Refusal refusal)
    {
        var number = CaseOf(Next);
        var type = Command.Descriptor.FindFieldByNumber(number)?.MessageType;
        if (type is null)
            return UnsupportedCommands.Respond(number);
        return type.ClrType.IsAssignableTo(typeof(IRegionRequest))
            ? BatchCommandsCases.ToResponse(refusal.ToResponse(type.Parser))
            : throw new RefusalException(refusal);
    }

    private void BuildIndex()
    {
        var maxRequests = _account.Limits.MaxRequests;
        var rest = reader.Message;
        for (var fields = 0; !rest.IsEmpty; fields++)
        {
            var tag = ProtobufFields.Read(ref rest, out var content);
            if (tag == RequestTag)
            {
                _requests.Add((reader.Message.Length - rest.Length - content.Length, content.Length));
                if (content.Length > _requests[_largest].Length)
                    _largest = _requests.Count - 1;
            }

            while (tag is IdTag or PackedIdsTag && !content.IsEmpty && _ids.Count <= maxRequests)
                _ids.Add(ProtobufFields.ReadVarint(ref content));
            if (Math.Max(_requests.Count, _ids.Count) > maxRequests || fields > 2 * maxRequests)
                throw new RefusalException(
                    _account.Refuse($"request too large: a batch has more than the limit of {maxRequests} requests")
                );
        }
    }

    /// <summary>An idle stream pays for little memory, so it must not keep the index of a long batch.</summary>
    private void ClearIndex()
    {
        _requests.Clear();
        _requests.Capacity = Math.Min(_requests.Capacity, MaxPartRequests);
        _ids.Clear();
        _ids.Capacity = Math.Min(_ids.Capacity, MaxPartRequests);
        _largest = 0;
        _next = 0;
    }
}
