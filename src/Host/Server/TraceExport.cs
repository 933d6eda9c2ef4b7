using System.Runtime.CompilerServices;
using Akka.Configuration;
using OpenTelemetry;
using OpenTelemetry.Exporter;
using OpenTelemetry.Resources;
using OpenTelemetry.Trace;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Server;

/// <summary>
/// Sends the spans of this process to a collector by OTLP, as long as a node uses it. The nodes of a process share one
/// exporter, because each exporter would get the spans of all of them. Thread-safe.
/// </summary>
internal sealed class TraceExport : IDisposable
{
    private const string Setting = "tikv.monitoring.otlp-endpoint";
    private const string Variable = "OTEL_EXPORTER_OTLP_ENDPOINT";
    private const string HttpPath = "/v1/traces";

    private static readonly Lock _gate = new();
    private static readonly HashSet<TraceExport> _users = [];
    private static IDisposable? _provider;

    private TraceExport() { }

    /// <returns>Null if neither the settings nor the environment name a collector.</returns>
    /// <exception cref="CommandException">The collector's address is no HTTP URL.</exception>
    public static TraceExport? Start(Config config)
    {
        var endpoint = ParseEndpoint(Setting, config.GetString(Setting, ""));
        if (endpoint is null && ParseEndpoint(Variable, Environment.GetEnvironmentVariable(Variable)) is null)
            return null;
        var user = new TraceExport();
        lock (_gate)
        {
            _provider ??= NewProvider(endpoint);
            _users.Add(user);
        }

        return user;
    }

    /// <summary>
    /// Releases this reference to the exporter. The last one sends the remaining spans, and waits a few seconds at most
    /// for that.
    /// </summary>
    public void Dispose()
    {
        lock (_gate)
        {
            if (!_users.Remove(this) || _users.Count > 0)
                return;
            _provider!.Dispose();
            _provider = null;
        }
    }

    private static Uri? ParseEndpoint(string name, string? text)
    {
        if (string.IsNullOrEmpty(text))
            return null;
        if (Uri.TryCreate(text, UriKind.Absolute, out var url) && url.Scheme is "http" or "https")
            return url;
        throw new CommandException(ExitCode.BadUsage, $"{name} must be a URL such as http://127.0.0.1:4317");
    }

    /// <param name="endpoint">Null if the exporter has to read the environment.</param>
    // Not inlined, so that a process without a collector doesn't load the exporter's assembly.
    [MethodImpl(MethodImplOptions.NoInlining)]
    private static IDisposable NewProvider(Uri? endpoint) =>
        Sdk.CreateTracerProviderBuilder()
            .AddSource("TiKvActors")
            // The environment comes last, so that OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES win.
            .ConfigureResource(resource => resource.AddService("tikv").AddEnvironmentVariableDetector())
            .AddOtlpExporter(options =>
            {
                if (endpoint is null)
                    return;
                options.Endpoint = endpoint;
                options.Protocol = endpoint.AbsolutePath.EndsWith(HttpPath, StringComparison.Ordinal)
                    ? OtlpExportProtocol.HttpProtobuf
                    : OtlpExportProtocol.Grpc;
            })
            .Build();
}
