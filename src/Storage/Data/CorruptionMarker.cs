using System.Text;
using System.Text.RegularExpressions;
using RocksDbSharp;
using TiKvActors.Protocol.Common;
using TiKvActors.Storage.Engines;

namespace TiKvActors.Storage.Data;

/// <summary>
/// Records that an SST file of the data engine is damaged, in the file <c>DAMAGED</c> beside it. RocksDB cannot drop
/// such a file, and refuses all writes once a compaction has read the damage. So an engine with this record doesn't
/// compact. Thread-safe.
/// </summary>
internal sealed partial class CorruptionMarker
{
    public const string FileName = "DAMAGED";

    private readonly string _directory;
    private readonly Lock _gate = new();
    private readonly TaskCompletionSource<string> _found = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>
    /// Reads the record of a closed engine. It no longer counts if the SST file that it names is gone.
    /// </summary>
    public CorruptionMarker(string directory)
    {
        _directory = directory;
        if (!File.Exists(RecordPath))
            return;
        var damage = File.ReadAllText(RecordPath).TrimEnd();
        ExistedAtOpen = File.Exists(Path.Combine(directory, TableName().Match(damage).Value));
        if (ExistedAtOpen)
            Announce(damage);
        else
            File.Delete(RecordPath);
    }

    /// <summary>Completes with RocksDB's description of the first damage.</summary>
    public Task<string> Found => _found.Task;

    /// <summary>The result of <see cref="Found"/>; null while no damage is known.</summary>
    public string? Description { get; private set; }

    public bool ExistedAtOpen { get; }

    private string RecordPath => Path.Combine(_directory, FileName);

    /// <summary>Returns whether RocksDB's error reports corruption in an SST file of this engine.</summary>
    public bool IsAboutTable(RocksDbException error) =>
        error.Message.StartsWith("Corruption", StringComparison.Ordinal)
        && TableName().Match(error.Message) is { Success: true } table
        // RocksDB joins paths with a slash, on Windows, too.
        && error.Message.Contains($"{NativePaths.AsInErrors(_directory)}/{table.Value}", StringComparison.Ordinal);

    /// <summary>Records the damage, unless some is known already. Blocks on disk I/O.</summary>
    /// <param name="stopCompactions">Called for the first damage.</param>
    public void Add(RocksDbException damage, Action stopCompactions)
    {
        lock (_gate)
        {
            if (Found.IsCompleted)
                return;
            try
            {
                DurableFile.Write(RecordPath, Encoding.UTF8.GetBytes(damage.Message + "\n"));
                stopCompactions();
                Announce(damage.Message);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException or RocksDbException)
            {
                // The caller is about to throw the damage, which this error must not replace.
                Announce($"{damage.Message} (and the compactions may continue: {e.Message})");
            }
        }
    }

    private void Announce(string damage)
    {
        Description = damage;
        _found.SetResult(damage);
    }

    [GeneratedRegex(@"\d+\.sst")]
    private static partial Regex TableName();
}
