using System.CommandLine;
using System.Diagnostics;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using TiKvActors.Host.Playground;
using TiKvActors.Hosting;

namespace TiKvActors.Benchmarks.Restarts;

/// <summary>
/// An application with an embedded node, in a child process. It prints <see cref="Ready"/>, and then the outcome of each
/// call as JSON. It stops when its standard input ends.
/// </summary>
internal static class Instance
{
    public const string Ready = "ready";

    private const string CommandName = "restart-instance";
    private const int PdPort = 2379;

    public static string[] AddressesAt(int portOffset) =>
        [.. Enumerable.Range(1, IDeployment.Nodes).Select(n => $"127.0.0.1:{PlaygroundAddress.PortOf(n, portOffset)}")];

    public static string EndpointsAt(int portOffset) =>
        string.Join(',', Enumerable.Range(0, IDeployment.Nodes).Select(n => $"127.0.0.1:{PdPort + portOffset + n}"));

    public static Process Start(
        int node,
        int portOffset,
        string directory,
        IReadOnlyDictionary<string, string> environment
    ) =>
        ChildProcess.Start(
            typeof(Instance).Assembly.Location,
            [CommandName, $"{node}", $"{portOffset}", directory],
            environment
        );

    public static Command CreateCommand()
    {
        var node = new Argument<int>("NODE");
        var offset = new Argument<int>("PORT-OFFSET");
        var directory = new Argument<string>("DIRECTORY");
        var command = new Command(CommandName, "Run an instance of a rolling restart (internal)")
        {
            node,
            offset,
            directory,
        };
        command.Hidden = true;
        command.SetAction(
            (parsed, _) => RunAsync(parsed.GetValue(node), parsed.GetValue(offset), parsed.GetRequiredValue(directory))
        );
        return command;
    }

    private static async Task RunAsync(int node, int portOffset, string directory)
    {
        using var host = new HostBuilder()
            .ConfigureLogging(AddLog)
            .ConfigureServices(services => services.AddTikvNode(Configure))
            .Build();
        await host.StartAsync();
        var service = host.Services.GetRequiredService<TikvService>();
        await service.ReadyAsync();
        Console.WriteLine(Ready);
        using var stopping = new CancellationTokenSource();
        var callers = Callers.RunAsync(service.Client, $"{node}", Print, stopping.Token);
        await Task.Factory.StartNew(
            Console.In.ReadToEnd,
            default,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default
        );
        await stopping.CancelAsync();
        await callers;
        await host.StopAsync();

        void Configure(TikvNodeOptions options)
        {
            options.DataDirectory = directory;
            options.Port = PlaygroundAddress.PortOf(node + 1, portOffset);
            options.ClientPortOffset = portOffset + node;
            options.Join = AddressesAt(portOffset);
        }
    }

    private static void AddLog(ILoggingBuilder logging) =>
        logging
            .AddConsole(console => console.LogToStandardErrorThreshold = LogLevel.Trace)
            .AddSimpleConsole(format =>
            {
                format.SingleLine = true;
                format.TimestampFormat = "HH:mm:ss.fff ";
            });

    private static void Print(Callers.Outcome call) => Console.WriteLine(JsonSerializer.Serialize(call));
}
