using Grpc.AspNetCore.Server;
using Grpc.Core;
using Grpc.Reflection;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Routing;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;
using TiKvActors.Node.Access;
using TiKvActors.Node.Grpc.Admission;
using TiKvActors.Node.Grpc.Services;
using TiKvActors.Node.Web;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Node.Grpc;

/// <summary>A port that serves gRPC with reflection and health checks, and HTTP endpoints beside it.</summary>
internal sealed class GrpcServer : IAsyncDisposable
{
    /// <summary>The limit for health checks and reflection, whose requests the gRPC package reads itself.</summary>
    private const int MaxBuiltInRequestBytes = 1 << 10;

    private const int MaxHttpBodyBytes = 4 << 20;

    /// <summary>
    /// How long calls in progress may still take when the server stops. Their deadlines may be far away, and the actors
    /// that should answer may be gone.
    /// </summary>
    private static readonly TimeSpan _lastResponsesTimeout = TimeSpan.FromSeconds(2);

    private readonly WebApplication _web;

    private GrpcServer(WebApplication web, int port)
    {
        _web = web;
        Port = port;
    }

    /// <summary>The port that was chosen if the settings say 0; 0 for a Unix socket.</summary>
    public int Port { get; }

    /// <param name="isServing">Returns what health checks answer.</param>
    /// <param name="endpoints">Maps the HTTP endpoints.</param>
    /// <param name="report">
    /// Called, on any thread, when a handler fails or when changed certificates cannot be read.
    /// </param>
    /// <param name="hostKey">The name of the setting for the host, for error messages.</param>
    /// <param name="portKey">The name of the setting for the port.</param>
    /// <exception cref="Akka.Configuration.ConfigurationException">The host or port doesn't exist.</exception>
    /// <exception cref="IOException">The port cannot be used.</exception>
    public static async Task<GrpcServer> StartAsync(
        GrpcSettings settings,
        IReadOnlyCollection<GrpcService> services,
        Func<CancellationToken, Task<bool>> isServing,
        Action<IEndpointRouteBuilder>? endpoints,
        Action<string, Exception?> report,
        string hostKey,
        string portKey
    )
    {
        var builder = WebServer.NewBuilder(ConnectionKind.Client);
        builder
            .Logging.AddProvider(new WebErrorLogger(report))
            .SetMinimumLevel(LogLevel.Error)
            // A health check that fails only says that the node doesn't serve yet: that is not an error.
            .AddFilter("Microsoft.Extensions.Diagnostics.HealthChecks", LogLevel.None)
            // If this category is logged, ASP.NET Core traces each request. Its tracing throws for a malformed Host
            // header, so the client would lose its connection instead of getting a response.
            .AddFilter("Microsoft.AspNetCore.Hosting.Diagnostics", LogLevel.None);
        builder.WebHost.ConfigureKestrel(kestrel => Limit(kestrel.Limits, settings));
        ListenOptions? endpoint = null;
        var configure = settings.Tls is { } tls ? WebServer.WithTls(tls, settings.Access) : Cleartext(builder);
        builder.Listen(settings.Host, settings.Port, hostKey, portKey, options =>
        {
            endpoint = options;
            configure(options);
            options.Use(serve => connection => settings.Admission.ServeAsync(connection, serve));
        });
        Add(builder.Services, settings, services, isServing);
        var web = builder.Build();
        web.Use(NameUnknownMethodAsync);
        web.Use(serve => context => LimitOtherCallsAsync(context, serve, settings.Admission));
        web.Use(serve => context => ServeUntilSentAsync(context, serve));
        foreach (var service in services)
            web.MapGrpcService(service.Define(settings, web.Lifetime.ApplicationStopping)).WithMetadata(service);
        web.MapGrpcHealthChecksService();
        web.MapGrpcReflectionService();
        endpoints?.Invoke(GuardEndpoints(web, settings));
        await web.StartAsync(settings.Host, settings.Port, portKey).ConfigureAwait(false);
        return new GrpcServer(web, endpoint!.IPEndPoint?.Port ?? 0);
    }

    /// <summary>
    /// Returns the routes for endpoints. The route, and not a header that a client chooses, distinguishes an endpoint
    /// from a gRPC call.
    /// </summary>
    private static IEndpointRouteBuilder GuardEndpoints(WebApplication web, GrpcSettings settings)
    {
        if (settings.Access is not { } access)
            return web;
        var guard = new HttpAuthorizer(access);
        web.UseWhen(
            http => http.GetEndpoint()?.Metadata.GetMetadata<HttpAuthorizer>() is not null,
            endpoints =>
                endpoints.Use(settings.Browsers.CheckUnlessProbeAsync).Use(guard.CheckAsync).Use(guard.RecordAsync)
        );
        return web.MapGroup("").WithMetadata(guard);
    }

    /// <summary>Limits the calls that no <see cref="GrpcService"/> serves.</summary>
    private static Task LimitOtherCallsAsync(HttpContext context, RequestDelegate serve, PortAdmission admission)
    {
        var metadata = context.GetEndpoint()?.Metadata;
        if (metadata?.GetMetadata<GrpcService>() is not null)
            return serve(context);
        if (metadata?.GetMetadata<GrpcMethodMetadata>() is { } grpc)
            return admission.ServeAsync(context, serve, mayLeaveUnread: grpc.Method.Type == MethodType.DuplexStreaming);
        if (context.Features.Get<IHttpMaxRequestBodySizeFeature>() is { IsReadOnly: false } limit)
            limit.MaxRequestBodySize = MaxHttpBodyBytes;
        var hasBody = context.Features.Get<IHttpRequestBodyDetectionFeature>()?.CanHaveBody ?? true;
        return admission.ServeAsync(context, serve, mayLeaveUnread: hasBody);
    }

    /// <summary>
    /// Replaces the gRPC package's text for an unknown method by one with its name. TiDB shows such errors to its
    /// users.
    /// </summary>
    private static async Task NameUnknownMethodAsync(HttpContext context, RequestDelegate serve)
    {
        await serve(context).ConfigureAwait(false);
        var isUnknown = context.Request.RouteValues.ContainsKey("unimplementedMethod");
        if (isUnknown && !context.Response.HasStarted)
            context.Response.Headers.GrpcMessage = $"{context.Request.Path.ToUriComponent()} is not supported";
    }

    /// <summary>
    /// Keeps a call with a large response open until the client has taken it. Otherwise a unary call would end, and
    /// release the memory that it has reserved, while Kestrel still holds its whole response.
    /// </summary>
    private static async Task ServeUntilSentAsync(HttpContext context, RequestDelegate serve)
    {
        const int LargeBytes = 64 << 10;
        await serve(context).ConfigureAwait(false);
        if (context.Response.BodyWriter is not { CanGetUnflushedBytes: true, UnflushedBytes: > LargeBytes } body)
            return;
        using var timeout = new CancellationTokenSource(ResponseBacklog.SendTimeout);
        await using (timeout.Token.Register(context.Abort).ConfigureAwait(false))
            await body.FlushAsync().ConfigureAwait(false);
    }

    /// <summary>
    /// Closes all streams and waits a moment for other calls. Calls that are still open then lose their connection.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        using var timeout = new CancellationTokenSource(_lastResponsesTimeout);
        await _web.StopAsync(timeout.Token).ConfigureAwait(false);
        await _web.DisposeAsync().ConfigureAwait(false);
    }

    private static void Add(
        IServiceCollection container,
        GrpcSettings settings,
        IReadOnlyCollection<GrpcService> services,
        Func<CancellationToken, Task<bool>> isServing
    )
    {
        container.AddGrpc(options =>
        {
            options.MaxReceiveMessageSize = MaxBuiltInRequestBytes;
            options.MaxSendMessageSize = null;
            options.CompressionProviders = [new BoundedGzip(MaxBuiltInRequestBytes)];
            options.EnableDetailedErrors = true;
            options.ResponseCompressionAlgorithm = settings.CompressesResponses ? "gzip" : null;
        });
        container
            .AddGrpcHealthChecks(options =>
            {
                foreach (var service in services)
                    options.Services.Map(service.Descriptor.FullName, _ => true);
            })
            .AddAsyncCheck("node", async end =>
                await isServing(end) ? HealthCheckResult.Healthy() : HealthCheckResult.Unhealthy()
            );

        // The gRPC package finds only the descriptions of services that it has bound itself.
        var described = services
            .Select(s => s.Descriptor)
            .Append(global::Grpc.Health.V1.Health.Descriptor)
            .Append(global::Grpc.Reflection.V1.ServerReflection.Descriptor)
            .Append(global::Grpc.Reflection.V1Alpha.ServerReflection.Descriptor)
            .ToList();
        container.AddSingleton(new ReflectionServiceImpl(described));
        container.AddSingleton(new ReflectionV1ServiceImpl(described));
        container.AddGrpcReflection();
    }

    private static void Limit(KestrelServerLimits limits, GrpcSettings settings)
    {
        limits.Http2.MaxStreamsPerConnection = 1024;
        limits.Http2.InitialStreamWindowSize = PortAdmission.WindowBytes;
        // A stream that waits unread (LargeMessageLimiter) must leave room for other calls, such as a client's health
        // checks. Kestrel renews a window only after half of it was read.
        limits.Http2.InitialConnectionWindowSize = 5 * limits.Http2.InitialStreamWindowSize;
        limits.Http2.KeepAlivePingDelay = settings.KeepAliveTime;
        limits.Http2.KeepAlivePingTimeout = TimeSpan.FromSeconds(3);
        // Clients keep connections open without calls. Pings find those that are lost.
        limits.KeepAliveTimeout = TimeSpan.FromHours(1);
        // The length of each message is limited, not that of a call, and a call may be as slow as the client likes.
        limits.MaxRequestBodySize = null;
        limits.MinRequestBodyDataRate = null;
        limits.MinResponseDataRate = null;
    }

    private static Action<ListenOptions> Cleartext(WebApplicationBuilder builder)
    {
        var protocols = new CleartextHttpMultiplexer();
        builder.Services.AddSingleton<IConnectionListenerFactory>(protocols);
        builder.WebHost.ConfigureKestrel(kestrel =>
            kestrel.Listen(protocols.EndPoint, http1 => http1.Protocols = HttpProtocols.Http1)
        );
        return options =>
        {
            options.Protocols = HttpProtocols.Http2;
            options.Use(protocols.Middleware);
        };
    }
}
