using System.Globalization;

namespace TiKvActors.Stress.Disks;

/// <summary>
/// Puts the file-system layer faultfs.c around a directory. Processes that are started with the variables of
/// <see cref="Environment"/> use the directory through this layer. The layer records what they have synced, and can
/// make their operations fail, wait, or report success without effect. Needs Linux and gcc.
/// </summary>
internal sealed class FaultFs : IDisposable
{
    private static readonly Lazy<(string Library, string Tool)> _programs = new(() =>
        (
            Gcc.Compile("faultfs.c", "faultfs.so", "-shared", "-fPIC"),
            Gcc.Compile("faultfs.c", "faultfs-tool", "-DFAULTFS_TOOL")
        )
    );

    private readonly DirectoryInfo _folder;

    /// <summary>Creates a temporary <see cref="Root"/>.</summary>
    public FaultFs()
        : this(Directory.CreateTempSubdirectory("tkv-faults-"), root: null) { }

    /// <param name="folder">
    /// For the layer's own files, on the file system of the root. <see cref="Dispose"/> deletes it.
    /// </param>
    /// <param name="root">Null for a subdirectory of the directory.</param>
    public FaultFs(DirectoryInfo folder, string? root)
    {
        _folder = folder;
        Root = root ?? Path.Combine(folder.FullName, "data");
        Directory.CreateDirectory(Root);
        Directory.CreateDirectory(State);
    }

    /// <summary>The directory whose files go through the layer.</summary>
    public string Root { get; }

    private string State => Path.Combine(_folder.FullName, "state");

    public IReadOnlyDictionary<string, string> Environment =>
        new Dictionary<string, string>(Gcc.Preload(_programs.Value.Library))
        {
            ["FAULTFS_ROOT"] = Root,
            ["FAULTFS_STATE"] = State,
        };

    /// <summary>
    /// The operations that the layer made fail, wait or lie, such as "eio write store-1/raft/000012.log". Contains only
    /// the first few hundred of each process.
    /// </summary>
    public IReadOnlyList<string> Events =>
        File.Exists(Path.Combine(State, "events")) ? File.ReadAllLines(Path.Combine(State, "events")) : [];

    /// <summary>
    /// Replaces all faults by these rules, whose syntax faultfs.c describes. They take effect immediately, also for
    /// operations that are waiting.
    /// </summary>
    public void Set(params string[] rules)
    {
        var control = Path.Combine(State, "control");
        File.WriteAllLines(control + ".new", rules);
        File.Move(control + ".new", control, overwrite: true);
    }

    /// <summary>
    /// Brings <see cref="Root"/> into a state that a power loss could have left. Every process that used it must have
    /// ended.
    /// </summary>
    /// <param name="keepNames">
    /// Whether files that were created, renamed or deleted without a sync of their directory stay so. Otherwise these
    /// changes are undone.
    /// </param>
    /// <param name="tails">
    /// What happens to bytes that were appended but not synced: lost, prefix, torn, garbage, zeros, holes, random.
    /// </param>
    /// <returns>One line for each file that lost data.</returns>
    public string LosePower(bool keepNames, string tails, ulong seed) =>
        ExternalProgram.Run(
            _programs.Value.Tool,
            Root,
            State,
            keepNames ? "kept" : "lost",
            tails,
            seed.ToString(CultureInfo.InvariantCulture)
        );

    /// <summary>
    /// Counts the open descriptors of a process, without the two that the layer keeps for each file that it tracks.
    /// </summary>
    public int CountDescriptors(int processId)
    {
        var targets = Directory
            .GetFileSystemEntries($"/proc/{processId}/fd")
            .Select(link => new FileInfo(link).LinkTarget)
            .ToList();
        var images = Path.Combine(State, "img");
        return targets.Count
            - 2 * targets.Count(target => target?.StartsWith(images, StringComparison.Ordinal) == true);
    }

    public void Dispose() => _folder.Delete(recursive: true);
}
