using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Storage.Stores;

/// <summary>
/// Measures how long the disk of a data directory takes to sync one block, and to read it. The work is the same on
/// every node, whatever its load. Thread-safe, except that only one thread at a time may call <see cref="Run"/>.
/// </summary>
internal sealed class DiskProbe(string directory, TimeProvider time)
{
    private const int BlockBytes = 4096;

    private readonly string _path = Path.Combine(directory, "probe");
    private readonly byte[] _block = new byte[BlockBytes];
    private readonly Latency _write = new(time);
    private readonly Latency _read = new(time);

    /// <summary>How long the last write took, or the current one so far, whichever is longer.</summary>
    public TimeSpan WriteLatency => _write.Value;

    /// <summary>How long the last read took, or the current one so far, whichever is longer.</summary>
    public TimeSpan ReadLatency => _read.Value;

    /// <summary>Probes the disk once. Blocks for as long as the disk hangs.</summary>
    /// <exception cref="IOException"/>
    public void Run()
    {
        _write.Measure(Write);
        _read.Measure(Read);
    }

    private void Write()
    {
        using var file = File.OpenHandle(_path, FileMode.OpenOrCreate, FileAccess.Write, FileShare.ReadWrite);
        RandomAccess.Write(file, _block, fileOffset: 0);
        RandomAccess.FlushToDisk(file);
    }

    private void Read()
    {
        const int DontNeed = 4;
        using var file = File.OpenHandle(_path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
        // Drop the block from the page cache. Where that doesn't work, only the engine's own reads reach the disk.
        if (OperatingSystem.IsLinux())
            _ = Advise(file, offset: 0, BlockBytes, DontNeed);
        RandomAccess.Read(file, _block, fileOffset: 0);
    }

    [DllImport("libc", EntryPoint = "posix_fadvise")]
    private static extern int Advise(SafeFileHandle file, long offset, long length, int advice);

    private sealed class Latency(TimeProvider time)
    {
        private readonly Lock _gate = new();
        private long? _startedAt;
        private TimeSpan _last;

        public TimeSpan Value
        {
            get
            {
                lock (_gate)
                    return _startedAt is { } start ? Durations.Max(_last, time.GetElapsedTime(start)) : _last;
            }
        }

        public void Measure(Action operation)
        {
            var start = time.GetTimestamp();
            lock (_gate)
                _startedAt = start;
            try
            {
                operation();
            }
            finally
            {
                lock (_gate)
                {
                    _last = time.GetElapsedTime(start);
                    _startedAt = null;
                }
            }
        }
    }
}
