using System.Collections.Frozen;
using Google.Protobuf;
using Google.Protobuf.Reflection;

namespace TiKvActors.Protocol.Tikvpb;

/// <summary>Converts between messages and the cases of the batch envelope, using the envelope's descriptors.</summary>
internal static class BatchCommandsCases
{
    private static readonly OneofDescriptor RequestCases = BatchCommandsRequest.Types.Request.Descriptor.Oneofs[0];
    private static readonly OneofDescriptor ResponseCases = BatchCommandsResponse.Types.Response.Descriptor.Oneofs[0];
    private static readonly FrozenDictionary<Type, IFieldAccessor> RequestFields = FieldsByType(RequestCases);
    private static readonly FrozenDictionary<Type, IFieldAccessor> ResponseFields = FieldsByType(ResponseCases);
    private static readonly FrozenDictionary<int, IFieldAccessor> RequestsByNumber = FieldsByNumber(RequestCases);
    private static readonly FrozenDictionary<int, IFieldAccessor> ResponsesByNumber = FieldsByNumber(ResponseCases);

    /// <summary>
    /// Returns whether a request can be part of a <see cref="BatchCommandsRequest"/>. Other requests are sent on their
    /// own.
    /// </summary>
    public static bool HasCase(IMessage request) => RequestFields.ContainsKey(request.GetType());

    /// <exception cref="ArgumentException">The envelope has no case for the message.</exception>
    public static BatchCommandsRequest.Types.Request ToRequest(IMessage request) =>
        Wrap(new BatchCommandsRequest.Types.Request(), RequestFields, request);

    /// <exception cref="ArgumentException">The envelope has no case for the message.</exception>
    public static BatchCommandsResponse.Types.Response ToResponse(IMessage response) =>
        Wrap(new BatchCommandsResponse.Types.Response(), ResponseFields, response);

    /// <returns>The message; null for a case that this binary doesn't know.</returns>
    public static IMessage? Message(this BatchCommandsRequest.Types.Request request) =>
        (IMessage?)RequestsByNumber.GetValueOrDefault((int)request.CmdCase)?.GetValue(request);

    /// <returns>The message; null for a case that this binary doesn't know.</returns>
    public static IMessage? Message(this BatchCommandsResponse.Types.Response response) =>
        (IMessage?)ResponsesByNumber.GetValueOrDefault((int)response.CmdCase)?.GetValue(response);

    private static T Wrap<T>(T envelope, FrozenDictionary<Type, IFieldAccessor> fields, IMessage message)
        where T : IMessage
    {
        if (!fields.TryGetValue(message.GetType(), out var field))
            throw new ArgumentException(
                $"{envelope.Descriptor.FullName} has no field for {message.Descriptor.FullName}",
                nameof(message)
            );
        field.SetValue(envelope, message);
        return envelope;
    }

    private static FrozenDictionary<Type, IFieldAccessor> FieldsByType(OneofDescriptor cases) =>
        cases.Fields.ToFrozenDictionary(f => f.MessageType.ClrType, f => f.Accessor);

    private static FrozenDictionary<int, IFieldAccessor> FieldsByNumber(OneofDescriptor cases) =>
        cases.Fields.ToFrozenDictionary(f => f.FieldNumber, f => f.Accessor);
}
