using System.Runtime.InteropServices;

namespace TiKvActors.Stress;

/// <summary>
/// Starves a process of CPU time without loading the machine: it alternates SIGSTOP and SIGCONT, so that the process
/// runs for 5% of the time. Needs Linux.
/// </summary>
internal static class CpuThrottle
{
    private const int SigCont = 18;
    private const int SigStop = 19;

    private static readonly TimeSpan _runTime = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan _stopTime = TimeSpan.FromMilliseconds(190);

    /// <returns>Completes normally after <paramref name="end"/>, or when the process has exited.</returns>
    public static Task RunAsync(int processId, CancellationToken end) =>
        // Timers may be several milliseconds late, so the loop has its own thread.
        Task.Factory.StartNew(
            () => Run(processId, end),
            CancellationToken.None,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default
        );

    private static void Run(int processId, CancellationToken end)
    {
        while (!end.IsCancellationRequested && Signal(processId, SigStop) == 0)
        {
            Thread.Sleep(_stopTime);
            _ = Signal(processId, SigCont);
            Thread.Sleep(_runTime);
        }
    }

#pragma warning disable SYSLIB1054 // LibraryImport would need unsafe code.
    [DllImport("libc", EntryPoint = "kill")]
    private static extern int Signal(int processId, int signal);
#pragma warning restore SYSLIB1054
}
