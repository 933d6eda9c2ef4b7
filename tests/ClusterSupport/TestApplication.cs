using System.Collections.Concurrent;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using TiKvActors.Hosting;

namespace TiKvActors.ClusterSupport;

/// <summary>Builds hosts with a recorded log, and gives their node a directory and free ports.</summary>
internal sealed class TestApplication : ILoggerProvider
{
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(60);

    private readonly TemporaryDirectory _directory = new();

    public int PortOffset { get; } = Ports.FreeOffset();

    public ConcurrentQueue<(string Category, LogLevel Level, int Id, string Text)> Log { get; } = new();

    /// <summary>The node's log blocks while this is reset.</summary>
    public ManualResetEventSlim LogIsOpen { get; } = new(initialState: true);

    public static async Task<HealthReport> CheckHealthAsync(IHost host) =>
        await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync();

    public void Place(TikvNodeOptions node)
    {
        node.DataDirectory = _directory.File("data");
        node.Port = 2551 + PortOffset;
        node.ClientPortOffset = PortOffset;
    }

    public IHost Build(Action<IServiceCollection> add)
    {
        var builder = new HostApplicationBuilder(new HostApplicationBuilderSettings { DisableDefaults = true });
        builder.Logging.AddProvider(this);
        builder.Services.AddHealthChecks();
        add(builder.Services);
        return builder.Build();
    }

    public ILogger CreateLogger(string categoryName) => new Recorder(this, categoryName);

    public void Dispose() => _directory.Dispose();

    private sealed class Recorder(TestApplication application, string category) : ILogger
    {
        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(
            LogLevel logLevel,
            EventId id,
            TState state,
            Exception? cause,
            Func<TState, Exception?, string> format
        )
        {
            if (category.StartsWith("TiKvActors.Node", StringComparison.Ordinal))
                application.LogIsOpen.Wait();
            application.Log.Enqueue((category, logLevel, id.Id, format(state, cause)));
        }
    }
}
