using System.CommandLine;
using Spectre.Console;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Commands.Regions;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.WebConsole.Cluster;

namespace TiKvActors.Host.Commands.Monitoring;

/// <summary>
/// The command <c>tkv ctl top</c>, which shows the health and the load of a cluster until it is stopped.
/// </summary>
internal static class TopCommand
{
    private static readonly TimeSpan _keyInterval = TimeSpan.FromMilliseconds(100);

    public static Command Create(CommonOptions common, KeyNotation keys)
    {
        var interval = NumberOptions.Option(
            "--interval",
            "Seconds between two snapshots",
            byDefault: 2,
            least: 1,
            most: 3600
        );
        var count = NumberOptions.Option(
            "--count",
            "Number of snapshots after which to end; 0: no end",
            byDefault: 0,
            least: 0,
            int.MaxValue
        );
        var command = new Command(
            "top",
            "Show the health, the load of each node, and the busiest regions\n\n"
                + "It runs until q or Ctrl-C. With --json, or without a terminal, it prints successive snapshots.\n\n"
                + "Example: tkv ctl top --json --count 1"
        )
        {
            interval,
            count,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                await using var tikv = common.ForNodes(parsed);
                var output = common.Output(parsed);
                using var ending = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
                var queues = new QueueCheck();
                var snapshots = WatchAsync(
                    tikv,
                    report => queues.AddToAsync(report, Connect, QueueCheck.ShortWait, namesQueues: true, ending.Token),
                    TimeSpan.FromSeconds(parsed.GetValue(interval)),
                    parsed.GetValue(count),
                    ending.Token
                );
                TikvClient Connect(string? keyspace) => common.ForKeyspace(parsed, keyspace);
                string Format(ReadOnlySpan<byte> key) => keys.Format(parsed, key);
                try
                {
                    if (output is { IsTerminal: true, Json: false })
                        await ShowAsync(snapshots, output.CreateScreen(), Format, ending);
                    else
                        await PrintAsync(snapshots, output, Format);
                }
                catch (OperationCanceledException) when (ending.IsCancellationRequested)
                {
                    // Ctrl-C or q is the normal way to end, unless the caller wants a number of snapshots.
                    if (parsed.GetValue(count) > 0)
                        throw;
                }

                return ExitCode.Done;
            }
        );
        return command;
    }

    /// <exception cref="TikvException">
    /// No node answers for the first snapshot, so the endpoints are probably wrong.
    /// </exception>
    private static async IAsyncEnumerable<TopSnapshot> WatchAsync(
        TikvClient tikv,
        Func<ClusterReport, Task> checkQueues,
        TimeSpan interval,
        int count,
        [System.Runtime.CompilerServices.EnumeratorCancellation] CancellationToken cancellation
    )
    {
        using var timer = new PeriodicTimer(interval);
        yield return await TopSnapshot.TakeAsync(tikv, checkQueues, interval, cancellation);
        for (var taken = 1L; taken != count && await timer.WaitForNextTickAsync(cancellation); taken++)
        {
            TopSnapshot snapshot;
            try
            {
                snapshot = await TopSnapshot.TakeAsync(tikv, checkQueues, interval, cancellation);
            }
            catch (TikvException e)
            {
                snapshot = new TopSnapshot(DateTimeOffset.Now, interval, Report: null, [], e.Message);
            }

            yield return snapshot;
        }
    }

    private static async Task PrintAsync(
        IAsyncEnumerable<TopSnapshot> snapshots,
        Output output,
        RegionPrinter.KeyFormat format
    )
    {
        var screen = output.CreateScreen();
        await foreach (var snapshot in snapshots)
        {
            if (output.Json)
            {
                output.JsonLine(json => snapshot.Write(json, format));
            }
            else
            {
                screen.Write(TopScreen.Draw(snapshot, screen.Profile.Width, format));
                output.Line("");
            }

            output.Flush();
        }
    }

    private static async Task ShowAsync(
        IAsyncEnumerable<TopSnapshot> snapshots,
        IAnsiConsole screen,
        RegionPrinter.KeyFormat format,
        CancellationTokenSource ending
    )
    {
        var reading = Console.IsInputRedirected ? Task.CompletedTask : EndOnKeyAsync(ending);
        try
        {
            await using var next = snapshots.GetAsyncEnumerator();
            for (var hasMore = await next.MoveNextAsync(); hasMore; )
            {
                var width = screen.Profile.Width;
                var display = screen
                    .Live(Text.Empty)
                    .Overflow(VerticalOverflow.Crop)
                    .Cropping(VerticalOverflowCropping.Bottom);
                await display.StartAsync(async live =>
                {
                    do
                    {
                        live.UpdateTarget(TopScreen.Draw(next.Current, width, format, "Press q to quit."));
                        hasMore = await next.MoveNextAsync();
                    } while (hasMore && width == screen.Profile.Width);
                });
                // A display pads its lines to their greatest width so far, so a terminal of another width needs a new
                // one.
                if (hasMore)
                    screen.Clear();
            }
        }
        finally
        {
            await ending.CancelAsync();
            await reading;
        }
    }

    /// <summary>
    /// Polls the keyboard, because a blocking read can't be cancelled, and would leave the terminal without echo.
    /// </summary>
    private static async Task EndOnKeyAsync(CancellationTokenSource ending)
    {
        while (!ending.IsCancellationRequested)
        {
            if (!Console.KeyAvailable)
                await Task.Delay(_keyInterval);
            else if (Console.ReadKey(intercept: true).Key == ConsoleKey.Q)
                await ending.CancelAsync();
        }
    }
}
