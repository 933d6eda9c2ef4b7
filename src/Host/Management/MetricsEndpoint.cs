using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using OpenTelemetry;
using OpenTelemetry.Metrics;

namespace TiKvActors.Host.Management;

/// <summary>Serves all metrics of this process in Prometheus' text format. Thread-safe.</summary>
internal static class MetricsEndpoint
{
    /// <summary>
    /// One provider for the whole process: its nodes share the meters, and each measurement names its node.
    /// </summary>
    private static readonly Lazy<MeterProvider> _provider = new(() =>
        Sdk.CreateMeterProviderBuilder()
            .AddMeter("TiKvActors", "System.Runtime")
            .AddPrometheusExporter(options =>
            {
                // Take new measurements for each scrape, and add no labels to those of the instruments.
                options.ScrapeResponseCacheDurationMilliseconds = 0;
                options.ScopeInfoEnabled = false;
                options.TargetInfoEnabled = false;
            })
            .Build()
    );

    public static void Map(IEndpointRouteBuilder routes) => routes.MapGet("/metrics", Create(routes.ServiceProvider));

    /// <summary>Returns the handler of scrapes. Measuring begins with the first call.</summary>
    public static RequestDelegate Create(IServiceProvider services) =>
        new ApplicationBuilder(services)
            .UseOpenTelemetryPrometheusScrapingEndpoint(
                _provider.Value,
                predicate: _ => true,
                path: null,
                configureBranchedPipeline: null,
                optionsName: null
            )
            .Build();
}
