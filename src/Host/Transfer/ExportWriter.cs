using System.CommandLine;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Transfer;

/// <summary>Writes the lines of an export to its file or to standard output, and shows the progress.</summary>
internal sealed class ExportWriter : IDisposable
{
    private const int PageChars = 64 * 1024;

    /// <summary>The console doesn't buffer, and a system call for each line would cost more than the line.</summary>
    private readonly StringWriter _page = new();
    private readonly ExportFile? _file;
    private readonly Action<string> _write;
    private readonly ProgressLine _progress;
    private long _bytes;

    public ExportWriter(ParseResult parsed, Option<string?> path, Output console)
    {
        _file = parsed.GetValue(path) is { } name and not "-" ? new ExportFile(name) : null;
        _write = _file is null ? parsed.InvocationConfiguration.Output.Write : _file.Write;
        _progress = new ProgressLine(parsed.InvocationConfiguration.Error, "export", null, !Console.IsErrorRedirected);
        Output = new Output(_page, TextWriter.Null, console.Json);
    }

    public Output Output { get; }

    public long Rows { get; private set; }

    public void EndRow(int bytes)
    {
        Rows++;
        _bytes += bytes;
        _progress.Report(Rows, _bytes);
        if (_page.GetStringBuilder().Length < PageChars)
            return;
        _write(_page.ToString());
        _page.GetStringBuilder().Clear();
    }

    public void Complete()
    {
        _write(_page.ToString());
        _file?.Complete();
        _progress.Done();
    }

    public void Dispose()
    {
        _file?.Dispose();
        _page.Dispose();
    }
}
