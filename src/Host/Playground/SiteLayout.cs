using System.Globalization;
using System.Text.RegularExpressions;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Playground;

/// <summary>The sites of a cluster on one machine, and the round trips between them.</summary>
internal sealed partial class SiteLayout
{
    private const int MaxStores = 9;

    private readonly Dictionary<(string, string), TimeSpan> _roundTrips = [];
    private readonly List<string> _nodes;
    private readonly TimeSpan _jitter;

    /// <param name="sites">For example a=2,b=2,c=1.</param>
    /// <param name="delays">For example a-b=30ms,a-c=80ms.</param>
    /// <param name="jitter">For example 20ms.</param>
    /// <exception cref="CommandException">A string is not valid.</exception>
    public SiteLayout(string sites, string? delays = null, string? jitter = null)
    {
        var sizes = sites
            .Split(',')
            .Select(site => Read(SitePattern(), "--sites", site, "a name and a number of nodes, as in a=2"))
            .Select(parts => (Name: parts[1].Value, Nodes: Number(parts[2])))
            .ToList();
        Text = sites;
        Names = [.. sizes.Select(site => site.Name).Distinct()];
        if (Names.Count < sizes.Count || sizes.Sum(site => site.Nodes) > MaxStores)
            throw new CommandException(
                ExitCode.BadUsage,
                $"--sites {sites}: name each site once, and at most {MaxStores} nodes in total"
            );
        // Assign sites round-robin, because PD runs on the first nodes.
        _nodes =
        [
            .. Enumerable
                .Range(1, MaxStores)
                .SelectMany(round => sizes.Where(site => site.Nodes >= round).Select(site => site.Name)),
        ];
        foreach (var delay in delays?.Split(',') ?? [])
        {
            var parts = Read(
                DelayPattern(),
                "--delay",
                delay,
                "two sites and their round trip of up to 999 ms, as in a-b=30ms"
            );
            var one = parts[1].Value;
            var other = parts[2].Value;
            if (one == other || !Names.Contains(one) || !Names.Contains(other))
                throw new CommandException(
                    ExitCode.BadUsage,
                    $"--delay {delay}: must name two of the sites {string.Join(", ", Names)}"
                );
            _roundTrips[(one, other)] = _roundTrips[(other, one)] = TimeSpan.FromMilliseconds(Number(parts[3]));
        }

        _jitter = TimeSpan.FromMilliseconds(
            Number(Read(TimePattern(), "--jitter", jitter ?? "0ms", "up to 999 ms, as in 20ms")[1])
        );
    }

    /// <summary>The value of <c>--sites</c>.</summary>
    public string Text { get; }

    public IReadOnlyList<string> Names { get; }

    public int Stores => _nodes.Count;

    /// <summary>
    /// The safest plan that the nodes allow, with the first site as the primary one; null if they allow none.
    /// </summary>
    public SitePlan? Plan =>
        new (SurvivalGoal Goal, int Voters)[] { (SurvivalGoal.Site, 5), (SurvivalGoal.Site, 3), (SurvivalGoal.Node, 3) }
            .Select(choice => new SitePlan(Names, Names[0], choice.Goal, choice.Voters))
            .FirstOrDefault(plan =>
                Names.Sum(site => Math.Min(plan.VotersIn(site), NodesIn(site).Count)) == plan.Voters
            );

    /// <summary>The number of nodes that may run PD.</summary>
    public int Pds => Plan?.Voters ?? PlaygroundOptions.PdsOf(Stores);

    /// <summary>Returns the numbers of a site's nodes.</summary>
    public IReadOnlyList<int> NodesIn(string site) =>
        [.. Enumerable.Range(1, Stores).Where(number => SiteOf(number) == site)];

    public string SiteOf(int node) => _nodes[node - 1];

    public TimeSpan RoundTrip(string one, string other) => _roundTrips.GetValueOrDefault((one, other));

    internal string SiteOf(NetworkEndpoint party) =>
        party.IsStore ? SiteOf(party.Number) : Names[(party.Number - 1) % Names.Count];

    /// <summary>Returns how long the next piece of data takes one way; null within a site.</summary>
    internal TimeSpan? NextDelay(NetworkEndpoint from, NetworkEndpoint to) =>
        SiteOf(from) == SiteOf(to)
            ? null
            : (RoundTrip(SiteOf(from), SiteOf(to)) + _jitter * (2 * Random.Shared.NextDouble() - 1)) / 2;

    /// <summary>Returns a partition between the site and all others.</summary>
    internal NetworkPartition Isolate(string site) =>
        new((from, to) => (SiteOf(from) == site) != (SiteOf(to) == site), Resets: false);

    private static GroupCollection Read(Regex pattern, string option, string text, string expected) =>
        pattern.Match(text) is { Success: true } match
            ? match.Groups
            : throw new CommandException(ExitCode.BadUsage, $"{option} {text}: must be {expected}");

    private static int Number(Group digits) => int.Parse(digits.Value, CultureInfo.InvariantCulture);

    [GeneratedRegex(@"\A([A-Za-z][A-Za-z0-9]*)=([1-9][0-9]?)\z")]
    private static partial Regex SitePattern();

    [GeneratedRegex(@"\A(\w+)-(\w+)=([0-9]{1,3})ms\z")]
    private static partial Regex DelayPattern();

    [GeneratedRegex(@"\A([0-9]{1,3})ms\z")]
    private static partial Regex TimePattern();
}
