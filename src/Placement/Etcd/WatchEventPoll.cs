using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;
using TiKvActors.Protocol.Mvccpb;

namespace TiKvActors.Placement.Etcd;

/// <summary>
/// Looks for the next events of a stream's watches. While the poll waits, it looks at each new event once.
/// </summary>
internal sealed class WatchEventPoll(EtcdPoll poll)
{
    /// <summary>How long a poll waits for an event. Its sender then knows that the server is alive.</summary>
    public static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(2);

    /// <summary>The size after which a response begins no further revision.</summary>
    private const int PageBytes = 256 << 10;

    public EtcdEvents Found { get; } = new();

    /// <summary>Scans the revisions since the last call. Not called again once it has returned true.</summary>
    /// <returns>Whether there is something to tell the client.</returns>
    public bool Search(EtcdKeyTable keys)
    {
        if (Found.ThroughRevision == keys.Revision)
            return false;
        var next = Found.ThroughRevision + 1;
        Found.CompactRevision = keys.CompactRevision;
        Found.ThroughRevision = keys.Revision;
        var watches = new List<WatchCreateRequest>();
        foreach (var watch in poll.Watches)
        {
            var needed = Math.Max(watch.StartRevision, next);
            var possible = keys.FirstWatchable(needed);
            if (possible == needed)
            {
                watches.Add(watch);
                continue;
            }

            Found.CompactedWatchIds.Add(watch.WatchId);
            Found.CompactRevision = Math.Max(Found.CompactRevision, possible);
        }

        var first = watches.Select(watch => watch.StartRevision).Append(long.MaxValue).Min();
        var needsPrevious = watches.Exists(watch => watch.PrevKv);
        long bytes = 0;
        foreach (var change in keys.EventsFrom(Math.Max(first, next)))
        {
            if (bytes >= PageBytes && change.Kv.ModRevision > Found.Events[^1].Kv.ModRevision)
            {
                Found.ThroughRevision = change.Kv.ModRevision - 1;
                break;
            }

            if (!watches.Exists(watch => WatchSet.Wants(watch, change)))
                continue;
            Found.Events.Add(needsPrevious ? change : new Event { Type = change.Type, Kv = change.Kv });
            bytes += EtcdKeyTable.SizeOf(Found.Events[^1]);
        }

        return Found.Events.Count > 0 || Found.CompactedWatchIds.Count > 0;
    }
}
