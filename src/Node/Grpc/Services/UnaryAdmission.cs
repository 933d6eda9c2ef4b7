using System.Buffers.Binary;
using System.Collections.Frozen;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Microsoft.AspNetCore.Http;
using TiKvActors.Cluster.Access;
using TiKvActors.Node.Access;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Answers a large unary request to a region with <c>server_is_busy</c> as soon as its length is known, if too many are
/// in progress. Such a call can't wait unread, because a few of them would fill the window of their connection.
/// Thread-safe.
/// </summary>
internal sealed class UnaryAdmission(
    IEnumerable<ServiceDescriptor> services,
    LargeMessageLimiter turns,
    NodeAccessControl? access
)
{
    private static readonly TimeSpan _backoff = TimeSpan.FromMilliseconds(100);

    /// <summary>The body of each method's refusal, by the method's path.</summary>
    private readonly FrozenDictionary<string, byte[]> _refusals = services
        .SelectMany(service => service.Methods)
        .Where(method => !method.IsClientStreaming && !method.IsServerStreaming)
        .Where(method => method.OutputType.ClrType.IsAssignableTo(typeof(IRegionResponse)))
        .ToFrozenDictionary(method => $"/{method.Service.FullName}/{method.Name}", RefusalOf);

    public Task ServeAsync(HttpContext context, RequestDelegate serve) =>
        context.Response.SupportsTrailers()
        && _refusals.TryGetValue(context.Request.Path.Value ?? "", out var refusal)
        && MayTakeTurn(context)
            ? ServeOrRefuseAsync(context, serve, refusal)
            : serve(context);

    /// <summary>A caller without grants will be denied, and must not hold a slot until then.</summary>
    private bool MayTakeTurn(HttpContext context) =>
        access?.Rules.Authorize(CallerIdentification.Of(context), new Permission(AccessLevel.User)) is null;

    private async Task ServeOrRefuseAsync(HttpContext context, RequestDelegate serve, byte[] refusal)
    {
        var length = await LargeMessageLimiter
            .PeekLengthAsync(context.Request.BodyReader, context.RequestAborted)
            .ConfigureAwait(false);
        if (turns.TryTakeTurn(length, out var turn))
        {
            using (turn)
                await serve(context).ConfigureAwait(false);
            return;
        }

        // A region error tells clients that the request had no effect. A gRPC error would leave that open.
        context.Response.ContentType = "application/grpc";
        context.Response.AppendTrailer("grpc-status", "0");
        await context.Response.BodyWriter.WriteAsync(refusal, context.RequestAborted).ConfigureAwait(false);
    }

    private static byte[] RefusalOf(MethodDescriptor method)
    {
        var response = (IRegionResponse)method.OutputType.Parser.ParseFrom(ByteString.Empty);
        response.RegionError = RegionErrors.ServerIsBusy(
            "this node has too many large requests in progress (tikv.gateway.max-requests-size)",
            _backoff
        );
        var header = new byte[LargeMessageLimiter.HeaderBytes];
        BinaryPrimitives.WriteInt32BigEndian(header.AsSpan(1), response.CalculateSize());
        return [.. header, .. response.ToByteArray()];
    }
}
