using TiKvActors.Backup;

namespace TiKvActors.Host.Terminal;

/// <summary>Shows the steps and notices of a backup, restore or import on standard error. Thread-safe.</summary>
/// <param name="input">A seekable file, whose position is the progress of a step that doesn't know its size.</param>
internal sealed class TransferProgressPrinter(TextWriter messages, Stream? input = null)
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
                var total = value.TotalBytes > 0 ? value.TotalBytes : input?.Length;
                _current = (value.Step, new ProgressLine(messages, value.Step, total, !Console.IsErrorRedirected));
            }

            var bytes = value.TotalBytes > 0 || input is null ? value.Bytes : input.Position;
            _current!.Value.Line.Report(value.Keys, bytes);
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
