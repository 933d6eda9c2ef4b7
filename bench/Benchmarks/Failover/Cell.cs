using System.IO.Enumeration;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Failover;

/// <summary>The only role of the node that a fault affects. Every node has a replica of each region.</summary>
internal enum Victim
{
    Follower,

    /// <summary>The leader of all regions.</summary>
    Data,

    /// <summary>The leader of the meta group.</summary>
    Meta,

    Pd,

    /// <summary>A control: all nodes are affected alike, so none may be evicted.</summary>
    All,
}

/// <summary>One measurement of the matrix.</summary>
/// <param name="OnlyReads">Whether clients only get, so that no write reveals the fault.</param>
internal sealed record Cell(Fault Fault, Victim Victim, bool OnlyReads)
{
    /// <summary>The cells of a whole run. Each line has a fault and its victims.</summary>
    private static readonly string[] _standard =
    [
        "none all",
        "overload all",
        "kill data pd",
        "pause follower data data/reads meta pd",
        "cpu follower data meta pd",
        "sync-200ms data",
        "sync-1s all",
        "sync-2s follower data meta pd",
        "sync-5s data all",
        "hung-reads data data/reads",
        "hung-writes follower data meta",
        "full-disk data meta",
        "narrow follower data",
        "loss follower data meta pd",
        "partition data/reads pd",
        "one-way data meta",
        "partial follower data meta pd",
        "flapping-link data meta",
        "flapping-disk data",
    ];

    public string Name => $"{Fault.Id}/{Column}";

    /// <summary>Whether the cluster must serve during the fault. Otherwise it only has to recover afterwards.</summary>
    public bool MustServe => Victim != Victim.All || MustKeepLeaders;

    public bool MustKeepLeaders => Victim == Victim.All && Fault.Id is "none" or "sync-200ms" or "sync-1s";

    /// <summary>The time within which a request must succeed. If all disks are slow, it takes several syncs.</summary>
    public TimeSpan Deadline => TimeSpan.FromSeconds(MustKeepLeaders && Fault.Id != "none" ? 10 : 1);

    private string Column => Victim.ToString().ToLowerInvariant() + (OnlyReads ? "/reads" : "");

    private bool IsStandard =>
        _standard.Select(line => line.Split(' ')).Any(words => words[0] == Fault.Id && words.Contains(Column));

    /// <summary>Returns the cell with this name, or else the standard cells that match the pattern.</summary>
    /// <exception cref="CommandException">No cell matches.</exception>
    public static IReadOnlyList<Cell> Matching(string pattern)
    {
        List<Cell> cells =
        [
            .. from victim in Enum.GetValues<Victim>()
            from fault in Fault.All
            from onlyReads in new[] { false, true }
            let cell = new Cell(fault, victim, onlyReads)
            where
                cell.Name == pattern || (cell.IsStandard && FileSystemName.MatchesSimpleExpression(pattern, cell.Name))
            select cell,
        ];
        if (cells.Count == 0)
            throw new CommandException(ExitCode.BadUsage, $"no cell matches {pattern}; --help explains their names");
        return cells;
    }
}
