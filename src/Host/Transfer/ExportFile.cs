using System.Text;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Host.Transfer;

/// <summary>The file of an export. It gets its name only when it is complete and on disk.</summary>
internal sealed class ExportFile : IDisposable
{
    private readonly string _path;
    private readonly FileStream _partial;

    /// <exception cref="CommandException">
    /// The file exists. After a failure, it would pass for the new export.
    /// </exception>
    public ExportFile(string path)
    {
        if (Path.Exists(path))
            throw new CommandException(
                ExitCode.BadUsage,
                $"--output {path}: it exists; remove it, or choose another name"
            );
        _path = Path.GetFullPath(path);
        _partial = new FileStream($"{_path}.partial", FileMode.Create, FileAccess.Write, FileShare.None, bufferSize: 0);
    }

    public void Write(string text) => _partial.Write(Encoding.UTF8.GetBytes(text));

    public void Complete()
    {
        DurableFile.Sync(_partial);
        _partial.Dispose();
        File.Move(_partial.Name, _path);
        DurableFile.SyncDirectory(Path.GetDirectoryName(_path)!);
    }

    /// <summary>Deletes the file unless it is complete.</summary>
    public void Dispose()
    {
        _partial.Dispose();
        File.Delete(_partial.Name);
    }
}
