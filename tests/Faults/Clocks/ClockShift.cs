namespace TiKvActors.Faults.Clocks;

/// <summary>Shifts the clocks of one process while it runs, see clockshift.c.</summary>
internal sealed class ClockShift(string file)
{
    private static readonly Lazy<string> _library = new(() =>
        Gcc.Compile("clockshift.c", "clockshift.so", "-shared", "-fPIC")
    );

    private TimeSpan _ahead;
    private TimeSpan _suspended;

    /// <summary>
    /// Returns the environment variables for the process. Its clock is right until <see cref="Set"/> is called.
    /// </summary>
    public IReadOnlyDictionary<string, string> Start()
    {
        Set(TimeSpan.Zero);
        return new Dictionary<string, string>(Gcc.Preload(_library.Value)) { ["CLOCKSHIFT"] = file };
    }

    /// <param name="ahead">How far the clock is ahead of the machine's, in whole seconds.</param>
    public void Set(TimeSpan ahead)
    {
        _ahead = ahead;
        Write();
    }

    /// <summary>Hides a time from the monotonic clock. The process must have been stopped for that long.</summary>
    public void AddSuspension(TimeSpan length)
    {
        _suspended += length;
        Write();
    }

    private void Write()
    {
        // Write in place, because the process has mapped the file into its memory.
        using var stream = new FileStream(
            file,
            FileMode.OpenOrCreate,
            FileAccess.Write,
            FileShare.ReadWrite,
            bufferSize: 0
        );
        stream.Write(BitConverter.GetBytes((long)_ahead.TotalSeconds));
        stream.Write(BitConverter.GetBytes((long)_suspended.TotalMilliseconds));
    }
}
