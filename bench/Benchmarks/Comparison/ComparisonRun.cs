using System.Diagnostics;
using Grpc.Core;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Comparison;

/// <summary>
/// Runs the same loads on this build and on etcd, in turns. The cluster whose turn it is not is paused, so that it uses
/// no CPU time, and pays for its background work in its own turns.
/// </summary>
/// <param name="warmup">
/// How long this build runs each work before its first turn, while .NET compiles the code for it.
/// </param>
internal sealed class ComparisonRun(string etcdProgram, int rounds, TimeSpan turn, TimeSpan warmup, Action<Row> done)
{
    /// <summary>The load before each turn, in which a cluster recovers from its pause.</summary>
    private static readonly TimeSpan _runUp = TimeSpan.FromSeconds(2);

    /// <summary>Runs works on new clusters.</summary>
    /// <exception cref="CommandException">A cluster did not start, or an operation failed.</exception>
    public async Task RunAsync(IEnumerable<Work> works, CancellationToken cancellation)
    {
        var directory = Directory.CreateTempSubdirectory("tkv-etcd-");
        try
        {
            await using var etcd = new EtcdContender(etcdProgram, Path.Combine(directory.FullName, "etcd"));
            await using var ours = await OwnContender.StartAsync(
                Path.Combine(directory.FullName, "ours"),
                cancellation
            );
            foreach (var work in works)
                done(await CompareAsync(work, ours, etcd, cancellation));
        }
        catch (RpcException e)
        {
            cancellation.ThrowIfCancellationRequested();
            throw new CommandException(ExitCode.Failed, $"a request to etcd failed: {e.Status.Detail}");
        }
        finally
        {
            directory.Delete(recursive: true);
        }
    }

    private async Task<Row> CompareAsync(Work work, IContender ours, IContender etcd, CancellationToken cancellation)
    {
        var (other, otherWork) = work.IsAgainstEtcd ? (etcd, work) : (ours, work with { Keys = Work.FewKeys });
        await SwitchToAsync(other);
        await other.PrepareAsync(otherWork, cancellation);
        await SwitchToAsync(ours);
        await ours.PrepareAsync(work, cancellation);
        await WaitForRestAsync(ours, cancellation);
        await LoadAsync(ours, work, warmup, cancellation);
        var turns = new List<(Turn, Turn)>();
        while (turns.Count < rounds)
            turns.Add((await TakeTurnAsync(ours, work), await TakeTurnAsync(other, otherWork)));
        return new Row(work, turns);

        async Task SwitchToAsync(IContender next)
        {
            await SignalAsync(next == ours ? etcd : ours, "STOP");
            await SignalAsync(next, "CONT");
        }

        async Task<Turn> TakeTurnAsync(IContender contender, Work its)
        {
            await SwitchToAsync(contender);
            await LoadAsync(contender, its, _runUp, cancellation);
            return await LoadAsync(contender, its, turn, cancellation);
        }
    }

    private static async Task<Turn> LoadAsync(
        IContender contender,
        Work work,
        TimeSpan time,
        CancellationToken cancellation
    )
    {
        var operation = await contender.OperationOfAsync(work.Request, cancellation);
        return await Turn.MeasureAsync(
            work.Load(time),
            operation,
            () => CpuOf(contender),
            readServers: null,
            cancellation
        );
    }

    /// <summary>
    /// Waits until the splits and compactions of the preparation are done, and the servers use less than half a core.
    /// </summary>
    private static async Task WaitForRestAsync(IContender contender, CancellationToken cancellation)
    {
        var interval = TimeSpan.FromSeconds(2);
        for (var watch = Stopwatch.StartNew(); watch.Elapsed < TimeSpan.FromMinutes(3); )
        {
            var before = CpuOf(contender);
            await Task.Delay(interval, cancellation);
            if (CpuOf(contender) - before < interval / 2)
                return;
        }
    }

    private static TimeSpan CpuOf(IContender contender) =>
        ProcessesOf(contender).Aggregate(TimeSpan.Zero, (sum, process) => sum + process.TotalProcessorTime);

    private static async Task SignalAsync(IContender contender, string signal)
    {
        foreach (var process in ProcessesOf(contender))
            await ChildProcess.SignalAsync(process, signal);
    }

    private static IEnumerable<Process> ProcessesOf(IContender contender)
    {
        foreach (var id in contender.ProcessIds)
        {
            using var process = Open(id);
            yield return process;
        }

        static Process Open(int id)
        {
            try
            {
                return Process.GetProcessById(id);
            }
            catch (ArgumentException)
            {
                throw new CommandException(ExitCode.Failed, $"the server in process {id} has ended");
            }
        }
    }
}
