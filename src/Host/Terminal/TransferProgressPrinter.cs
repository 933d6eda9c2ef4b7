using TiKvActors.Backup;

namespace TiKvActors.Host.Terminal;

/// <summary>Shows the steps and notices of a backup, restore or bulk load on standard error. Thread-safe.</summary>
/// <param name="expectedBytes">The size of a step that doesn't know its own.</param>
internal sealed class TransferProgressPrinter(TextWriter messages, long? expectedBytes = null)
    : IProgress<TransferProgress>,
        IDisposable
{
    private readonly Lock _gate = new();
    private (string Step, ProgressLine Line)? _current;

    public void Report(TransferProgress value)
    {
        lock (_gate)
        {
            if (_current?.Step != value.Step)
            {
                _current?.Line.Done();
                var total = value.TotalBytes > 0 ? value.TotalBytes : expectedBytes;
                _current = (value.Step, new ProgressLine(messages, value.Step, total, !Console.IsErrorRedirected));
            }

            _current!.Value.Line.Report(value.Keys, value.Bytes);
        }
    }

    public void Notice(string text)
    {
        lock (_gate)
        {
            _current?.Line.Done();
            messages.Write(text + "\n");
        }
    }

    /// <summary>Removes the progress bar.</summary>
    public void Dispose()
    {
        lock (_gate)
            _current?.Line.Done();
    }
}
