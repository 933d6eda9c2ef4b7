using System.Collections.Concurrent;
using System.Net;
using Google.Protobuf;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;

namespace TiKvActors.Host.Tests.Server;

/// <summary>
/// Receives spans as an OpenTelemetry collector does. The field numbers are those of OTLP's trace.proto.
/// </summary>
internal sealed class OtlpReceiver : IAsyncDisposable
{
    /// <param name="Node">The attribute <c>tikv.node</c>; null if the span has none.</param>
    public sealed record Span(string TraceId, string Id, string ParentId, string Name, string? Node);

    private const string GrpcPath = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
    private const int GrpcHeaderBytes = 5;

    private readonly WebApplication _web;
    private readonly string _path;

    private OtlpReceiver(bool isGrpc)
    {
        var builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder
            .WebHost.UseKestrelCore()
            .ConfigureKestrel(kestrel =>
                kestrel.Listen(IPAddress.Loopback, 0, port =>
                    port.Protocols = isGrpc ? HttpProtocols.Http2 : HttpProtocols.Http1
                )
            );
        _web = builder.Build();
        _path = isGrpc ? "" : "/v1/traces";
        _web.Run(context => ReceiveAsync(context, isGrpc));
    }

    public string Endpoint => _web.Urls.Single() + _path;

    public ConcurrentQueue<Span> Spans { get; } = [];

    public static async Task<OtlpReceiver> StartAsync(bool isGrpc)
    {
        var receiver = new OtlpReceiver(isGrpc);
        await receiver._web.StartAsync();
        return receiver;
    }

    public ValueTask DisposeAsync() => _web.DisposeAsync();

    /// <summary>Returns the values of a field that has a length: a message, a string or bytes.</summary>
    private static IEnumerable<ByteString> Field(ByteString message, int number)
    {
        var input = message.CreateCodedInput();
        for (var tag = input.ReadTag(); tag != 0; tag = input.ReadTag())
        {
            if (WireFormat.GetTagFieldNumber(tag) == number)
                yield return input.ReadBytes();
            else
                input.SkipLastField();
        }
    }

    private static string Hex(ByteString message, int number) =>
        string.Concat(Field(message, number).Select(bytes => Convert.ToHexStringLower(bytes.Span)));

    private static string Text(ByteString message, int number) => Field(message, number).Single().ToStringUtf8();

    private async Task ReceiveAsync(HttpContext context, bool isGrpc)
    {
        Assert.Equal(isGrpc ? GrpcPath : _path, context.Request.Path);
        var body = await ByteString.FromStreamAsync(context.Request.Body);
        var request = isGrpc ? ByteString.CopyFrom(body.Span[GrpcHeaderBytes..]) : body;
        foreach (
            var span in Field(request, 1)
                .SelectMany(resource => Field(resource, 2))
                .SelectMany(scope => Field(scope, 2))
        )
        {
            var node = Field(span, 9)
                .Where(pair => Text(pair, 1) == "tikv.node")
                .Select(pair => Text(Field(pair, 2).Single(), 1));
            Spans.Enqueue(new Span(Hex(span, 1), Hex(span, 2), Hex(span, 4), Text(span, 5), node.SingleOrDefault()));
        }

        if (!isGrpc)
            return;
        context.Response.ContentType = "application/grpc";
        await context.Response.Body.WriteAsync(new byte[GrpcHeaderBytes]);
        context.Response.AppendTrailer("grpc-status", "0");
    }
}
