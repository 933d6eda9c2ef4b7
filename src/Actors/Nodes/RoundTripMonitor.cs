using System.Diagnostics;
using Akka.Actor;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Nodes;

/// <summary>
/// Measures the round trips to other members in the background, and keeps the last result for each. Thread-safe.
/// </summary>
/// <param name="ping">
/// Sends a message to an address, and completes with the response or with an <see cref="AskTimeoutException"/>.
/// </param>
internal sealed class RoundTripMonitor(Func<string, Task> ping)
{
    private readonly Lock _gate = new();
    private readonly Dictionary<string, Probe> _probes = [];

    /// <summary>
    /// Returns the last results, by address. A member whose first measurement has not ended is omitted.
    /// </summary>
    public IReadOnlyList<RoundTrip> Read()
    {
        lock (_gate)
            return
            [
                .. _probes
                    .Values.Select(p => p.Result?.Clone())
                    .OfType<RoundTrip>()
                    .OrderBy(r => r.Address, StringComparer.Ordinal),
            ];
    }

    /// <summary>
    /// Starts to measure the members whose result is too old, and forgets former members. Doesn't wait for responses.
    /// </summary>
    /// <param name="members">
    /// The other members. Those that are unreachable count as unresponsive, and get no message.
    /// </param>
    public void Refresh(IReadOnlyCollection<ClusterMember> members, TimeSpan maxAge)
    {
        lock (_gate)
        {
            foreach (var gone in _probes.Keys.Except(members.Select(m => m.Address)).ToList())
                _probes.Remove(gone);
            foreach (var member in members)
            {
                if (member.Unreachable)
                {
                    _probes[member.Address] = new Probe { Result = new RoundTrip { Address = member.Address } };
                    continue;
                }

                if (!_probes.TryGetValue(member.Address, out var probe))
                    _probes.Add(member.Address, probe = new Probe());
                if (
                    probe.Running is null
                    || (probe.Running.IsCompleted && Stopwatch.GetElapsedTime(probe.BeganAt) >= maxAge)
                )
                {
                    probe.BeganAt = Stopwatch.GetTimestamp();
                    probe.Running = Task.Run(() => MeasureAsync(member.Address, probe));
                }
            }
        }
    }

    private async Task MeasureAsync(string address, Probe probe)
    {
        var result = new RoundTrip { Address = address };
        try
        {
            // The first message may have to open the connection, or wake a thread.
            result.Micros = Math.Min(
                await PingAsync(address).ConfigureAwait(false),
                await PingAsync(address).ConfigureAwait(false)
            );
        }
        catch (AskTimeoutException)
        {
            result.ClearMicros();
        }

        lock (_gate)
            probe.Result = result;
    }

    private async Task<uint> PingAsync(string address)
    {
        var began = Stopwatch.GetTimestamp();
        await ping(address).ConfigureAwait(false);
        return (uint)Stopwatch.GetElapsedTime(began).TotalMicroseconds;
    }

    private sealed class Probe
    {
        public RoundTrip? Result { get; set; }

        /// <summary>The last measurement; null before the first one.</summary>
        public Task? Running { get; set; }

        public long BeganAt { get; set; }
    }
}
