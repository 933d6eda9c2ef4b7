using System.Diagnostics;
using System.Runtime.InteropServices;

namespace TiKvActors.Benchmarks.PdSimulation;

/// <summary>Reads the CPU time of the calling thread. Other programs on the machine hardly change it.</summary>
internal static class ThreadTime
{
    /// <summary>CLOCK_THREAD_CPUTIME_ID.</summary>
    private static readonly int _threadClock = OperatingSystem.IsMacOS() ? 16 : 3;

    private struct Time
    {
        public long Seconds;
        public long Nanoseconds;
    }

    /// <summary>Returns the elapsed time on Windows, which counts CPU time in steps of 16 ms.</summary>
    public static TimeSpan Now() =>
        OperatingSystem.IsWindows() || GetTime(_threadClock, out var time) != 0
            ? Stopwatch.GetElapsedTime(0)
            : new TimeSpan(time.Seconds * TimeSpan.TicksPerSecond + time.Nanoseconds / TimeSpan.NanosecondsPerTick);

    [DllImport("libc", EntryPoint = "clock_gettime")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static extern int GetTime(int clock, out Time time);
}
