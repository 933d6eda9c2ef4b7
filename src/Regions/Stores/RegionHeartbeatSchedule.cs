using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.Regions.Stores;

/// <summary>
/// Decides which heartbeats a store sends to PD. In each interval the store polls PD, and then reports the regions that
/// have changed, those that PD has named in its response, and those whose last heartbeat PD has not confirmed. A new
/// incarnation of PD gets all regions. No peer takes part. Single-threaded, deterministic.
/// </summary>
/// <param name="send">
/// Adds the header, and sends the request to PD. The response goes to <see cref="Answered"/>.
/// </param>
internal sealed class RegionHeartbeatSchedule(LeadershipTable leaderships, Action<RegionHeartbeatsRequest> send)
{
    /// <summary>
    /// The maximum number of regions in one message. Keeps the message well below the maximum frame size.
    /// </summary>
    public const int MaxRegions = 4096;

    /// <summary>The regions whose last heartbeat PD has not confirmed, with the number of its request.</summary>
    private readonly Dictionary<ulong, ulong> _unconfirmed = [];
    private readonly HashSet<ulong> _urgent = [];
    private ByteString _pdIncarnation = ByteString.Empty;
    private ulong _lastNumber;
    private bool _isPolling;
    private TimeSpan _reportedAt = TimeSpan.MinValue;

    public bool HasUrgent => _urgent.Count > 0;

    /// <summary>Starts the report of an interval.</summary>
    public void Poll()
    {
        _isPolling = true;
        send(new RegionHeartbeatsRequest());
    }

    /// <summary>Records a region for <see cref="SendUrgent"/>, because PD may be waiting for its heartbeat.</summary>
    public void AddUrgent(ulong regionId) => _urgent.Add(regionId);

    public void SendUrgent(TimeSpan now)
    {
        Send(_urgent, now);
        _urgent.Clear();
    }

    /// <summary>Handles a successful response. The caller forwards what it has for the peers.</summary>
    public void Answered(RegionHeartbeatsResponse response, TimeSpan now)
    {
        if (response.Number != 0)
            Confirm(response);
        else if (_isPolling && !response.Incarnation.IsEmpty)
            Report(response, now);
    }

    private void Confirm(RegionHeartbeatsResponse response)
    {
        // The full heartbeats that PD wants may get lost, so their regions stay unconfirmed.
        var wanted = response.Wanted.ToHashSet();
        foreach (var (regionId, number) in _unconfirmed)
        {
            if (number == response.Number && !wanted.Contains(regionId))
                _unconfirmed.Remove(regionId);
        }
    }

    private void Report(RegionHeartbeatsResponse reply, TimeSpan now)
    {
        var due = leaderships.TakeChanged();
        due.UnionWith(reply.Unsettled);
        due.UnionWith(_unconfirmed.Keys);
        if (reply.Incarnation != _pdIncarnation)
            due.UnionWith(leaderships.RegionIds);
        _isPolling = false;
        _pdIncarnation = reply.Incarnation;
        _unconfirmed.Clear();
        Send(due, now);
        _reportedAt = now;
    }

    private void Send(IEnumerable<ulong> regionIds, TimeSpan now)
    {
        var heartbeats = regionIds
            .Order()
            .Select(id => leaderships.Find(id)?.TakeHeartbeat(_reportedAt, now))
            .OfType<RegionHeartbeat>();
        foreach (var chunk in heartbeats.Chunk(MaxRegions))
        {
            _lastNumber++;
            foreach (var heartbeat in chunk)
                _unconfirmed[heartbeat.RegionId] = _lastNumber;
            send(new RegionHeartbeatsRequest { Number = _lastNumber, Heartbeats = { chunk } });
        }
    }
}
