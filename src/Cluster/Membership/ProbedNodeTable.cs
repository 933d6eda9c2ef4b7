namespace TiKvActors.Cluster.Membership;

/// <summary>The latest response of each node that this one probes. All times are monotonic.</summary>
/// <param name="lifetime">A response counts for this long.</param>
internal sealed class ProbedNodeTable(string self, TimeSpan lifetime)
{
    /// <summary>Keeps unknown nodes from exhausting memory.</summary>
    private const int MaxCallers = 64;

    private readonly Dictionary<string, (ProbedNode ProbedNode, TimeSpan At)> _responses = [];
    private readonly Dictionary<string, TimeSpan> _callers = [];
    private IReadOnlyList<string> _expected = [];
    private IReadOnlyList<string> _probed = [];

    /// <summary>The join list.</summary>
    public IReadOnlyList<string> Listed { get; private set; } = [];

    /// <summary>Records a node that has probed this one. It may know of a cluster that the list misses.</summary>
    public void NoteCaller(string address, TimeSpan now)
    {
        if (_callers.Count < MaxCallers)
            _callers[address] = now;
    }

    /// <summary>Returns the nodes to probe, and forgets all others.</summary>
    public IReadOnlyList<string> Choose(IReadOnlyList<string> listed, LocalNodeInfo node, TimeSpan now)
    {
        foreach (var (address, _) in _callers.Where(caller => now - caller.Value >= lifetime))
            _callers.Remove(address);
        var strangers = _callers.Keys.Except(node.View.Members.Select(m => m.Address));
        var members = node.Members.Where(m => !node.IsNew && m.Id != node.MemberId).Select(m => m.Address);
        Listed = listed;
        _expected = [.. listed.Concat(members).Except([self])];
        // Only the list and the known members may confirm a starting node that has data.
        _probed = node.IsNew || node.View.IsMember ? [.. _expected.Concat(strangers).Except([self])] : _expected;
        foreach (var address in _responses.Keys.Except(_probed))
            _responses.Remove(address);
        return _probed;
    }

    public void Add(ProbedNode contact, TimeSpan now)
    {
        if (_probed.Contains(contact.Address))
            _responses[contact.Address] = (contact, now);
    }

    public bool HasResponded(string address, TimeSpan now) =>
        _responses.TryGetValue(address, out var response) && now - response.At < lifetime;

    /// <param name="isOverdue">Whether unresponsive nodes have had the time to respond.</param>
    public ProbeResults Read(bool isOverdue, TimeSpan now)
    {
        var responders = _probed
            .Where(address => HasResponded(address, now))
            .Select(address => _responses[address].ProbedNode)
            .ToList();
        var silent = _expected.Except(responders.Select(c => c.Address)).ToList();
        return new ProbeResults(Listed, responders, silent, IsComplete: isOverdue || silent.Count == 0);
    }
}
