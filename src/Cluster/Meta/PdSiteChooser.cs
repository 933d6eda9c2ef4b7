namespace TiKvActors.Cluster.Meta;

/// <summary>
/// Chooses the site in which PD serves, as long as a member leads the meta group. PD leaves a failed site immediately,
/// but returns to a better one only when that has been usable for a while. Does no I/O.
/// </summary>
internal sealed class PdSiteChooser
{
    private static readonly TimeSpan _settlingTime = TimeSpan.FromSeconds(5);

    private Dictionary<string, TimeSpan> _usableSince = [];

    /// <param name="preferred">The sites in which PD should run, the best first.</param>
    /// <param name="usable">The sites that have a node which can run PD now.</param>
    /// <param name="current">The last choice, which may be that of another leader.</param>
    /// <returns>Empty if PD is to run on the oldest of all PD nodes.</returns>
    public string Choose(
        IReadOnlyList<string> preferred,
        IReadOnlyCollection<string> usable,
        string current,
        TimeSpan now
    )
    {
        _usableSince = usable.ToDictionary(site => site, site => _usableSince.GetValueOrDefault(site, now));
        return preferred.Count == 0
            ? ""
            : preferred
                .Concat(usable.Order(StringComparer.Ordinal))
                .Where(usable.Contains)
                .FirstOrDefault(site => site == current || IsSettled(site, now) || !usable.Contains(current), "");
    }

    /// <summary>Returns whether the site has been usable for long enough for a voluntary move to it.</summary>
    public bool IsSettled(string site, TimeSpan now) =>
        _usableSince.TryGetValue(site, out var since) && now - since >= _settlingTime;
}
