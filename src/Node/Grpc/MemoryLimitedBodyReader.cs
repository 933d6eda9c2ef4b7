using System.Buffers;
using System.IO.Pipelines;
using Grpc.Core;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using TiKvActors.Node.Grpc.Services;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Node.Grpc;

/// <summary>
/// Limits the memory of requests that have partly arrived. The gRPC package collects a whole message before a service
/// sees it, for any number of concurrent calls. A call that exceeds the limit fails with RESOURCE_EXHAUSTED. It can't
/// wait, because its unread bytes would block the other calls of its connection.
/// </summary>
internal sealed class MemoryLimitedBodyReader(PipeReader inner, MemoryAccount memory)
    : PipeReader,
        IRequestBodyPipeFeature
{
    /// <summary>A call may hold this much without reserving it, so small requests are never refused.</summary>
    private const int UnreservedBytes = 64 << 10;

    private const int MaxHttpBodyBytes = 4 << 20;

    private ReadOnlySequence<byte> _buffer;
    private long _reserved;

    PipeReader IRequestBodyPipeFeature.Reader => this;

    /// <summary>Serves an HTTP request: a gRPC call with a metered body, an endpoint with a short one.</summary>
    public static async Task ServeAsync(HttpContext context, RequestDelegate serve, MemoryQuota quota)
    {
        using var account = new MemoryAccount(quota);
        if (
            context.GetEndpoint()?.Metadata.GetMetadata<global::Grpc.AspNetCore.Server.GrpcMethodMetadata>() is not null
        )
            context.Features.Set<IRequestBodyPipeFeature>(
                new MemoryLimitedBodyReader(context.Request.BodyReader, account)
            );
        else if (context.Features.Get<IHttpMaxRequestBodySizeFeature>() is { IsReadOnly: false } limit)
            limit.MaxRequestBodySize = MaxHttpBodyBytes;
        await serve(context);
    }

    /// <exception cref="RpcException">
    /// RESOURCE_EXHAUSTED: there is no space for the bytes that have arrived.
    /// </exception>
    public override async ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default) =>
        Reserve(await inner.ReadAsync(cancellationToken));

    public override bool TryRead(out ReadResult result)
    {
        if (!inner.TryRead(out result))
            return false;
        Reserve(result);
        return true;
    }

    public override void AdvanceTo(SequencePosition consumed) => AdvanceTo(consumed, consumed);

    public override void AdvanceTo(SequencePosition consumed, SequencePosition examined)
    {
        if (_reserved > 0)
        {
            var kept = Math.Max(0, _buffer.Slice(consumed).Length - UnreservedBytes);
            memory.Release(_reserved - kept);
            _reserved = kept;
        }

        inner.AdvanceTo(consumed, examined);
    }

    public override void CancelPendingRead() => inner.CancelPendingRead();

    public override void Complete(Exception? exception = null) => inner.Complete(exception);

    private ReadResult Reserve(ReadResult result)
    {
        _buffer = result.Buffer;
        var more = _buffer.Length - UnreservedBytes - _reserved;
        if (more <= 0)
            return result;
        if (!memory.TryTake(more))
        {
            AdvanceTo(_buffer.End);
            throw RpcErrors.Of(
                StatusCode.ResourceExhausted,
                "this node has no memory for more large requests (tikv.grpc.max-receiving-size): retry"
            );
        }

        _reserved += more;
        return result;
    }
}
