using System.CommandLine;
using System.Globalization;
using System.Text.Json;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Host.Commands.Transactions;

/// <summary>The command <c>tkv ctl gc</c>, which shows the safe points and what blocks them.</summary>
internal static class GcCommand
{
    public static Command Create(CommonOptions common)
    {
        var command = new Command(
            "gc",
            "Show the safe points of garbage collection, and their barriers\n\n"
                + "Old versions below the GC safe point are removed. Clients cannot read below the transactions' "
                + "safe point. PD does not move a safe point past a barrier until the barrier expires or is "
                + "deleted.\n\n"
                + "Example: tkv ctl gc"
        );
        return common.WithClient(command, async (tikv, _, output, cancellation) =>
        {
            var state = await tikv.Admin.Gc.GetStateAsync(cancellation);
            var clock = await tikv.GetClockAsync(cancellation);
            if (output.Json)
                Json(output, state, clock);
            else
                Print(output, state, clock);
        });
    }

    private static void Print(Output output, GcStatus state, ClusterClock clock)
    {
        output.Line($"GC safe point             {Point(state.GcSafePoint, clock)}");
        output.Line($"transactions' safe point  {Point(state.TxnSafePoint, clock)}");
        output.Line($"policy                    {Policy(state)}");
        if (state.Problem.Length > 0)
            output.Line($"problem                   {state.Problem}");
        if (state.Barriers.Count == 0)
        {
            output.Line("barriers                  none");
            return;
        }

        // PD doesn't advance the safe point beyond the lowest barrier, which is the first one.
        if (state.Barriers[0].BarrierTs == state.TxnSafePoint)
            output.Line($"held back by              {state.Barriers[0].BarrierId}");
        output.Line("");
        output.Table(
            ["barrier", "timestamp", "time", "expires in"],
            state.Barriers.Select(b =>
                new[] { b.BarrierId, Text(b.BarrierTs), Time(b.BarrierTs, clock) ?? "-", Ttl(b) }
            )
        );
    }

    private static void Json(Output output, GcStatus state, ClusterClock clock) =>
        output.JsonObject(json =>
        {
            Point(json, "gcSafePoint", "gcTime", state.GcSafePoint, clock);
            Point(json, "txnSafePoint", "txnTime", state.TxnSafePoint, clock);
            if (state.LifeTime is { } lifeTime)
            {
                json.WriteNumber("lifeTimeMs", (long)lifeTime.TotalMilliseconds);
                json.WriteNumber("runIntervalMs", (long)state.RunInterval.TotalMilliseconds);
            }

            if (state.Problem.Length > 0)
                json.WriteString("problem", state.Problem);
            json.WriteObjects("barriers", state.Barriers, barrier =>
            {
                json.WriteString("id", barrier.BarrierId);
                Point(json, "timestamp", "time", barrier.BarrierTs, clock);
                if (barrier.TtlSeconds != long.MaxValue)
                    json.WriteNumber("ttlSeconds", barrier.TtlSeconds);
            });
        });

    private static void Point(Utf8JsonWriter json, string name, string timeName, ulong timestamp, ClusterClock clock)
    {
        json.WriteNumber(name, timestamp);
        if (Time(timestamp, clock) is { } time)
            json.WriteString(timeName, time);
    }

    private static string Policy(GcStatus state) =>
        state.LifeTime is { } lifeTime
            ? $"old versions are kept for {Text(lifeTime)}; PD moves the safe points every {Text(state.RunInterval)}"
            : "PD does not move the safe points (TiDB does, or tikv.gc.enabled = off)";

    private static string Point(ulong timestamp, ClusterClock clock) =>
        Time(timestamp, clock) is { } time
            ? $"{Text(timestamp)}  {time}  " + $"({Text(clock.Time - clock.TimeOf(timestamp))} ago)"
            : Text(timestamp);

    private static string Text(TimeSpan time) =>
        time.TotalSeconds < 120
            ? string.Create(CultureInfo.InvariantCulture, $"{Math.Max(0, time.TotalSeconds):0.#} s")
            : string.Create(CultureInfo.InvariantCulture, $"{time.TotalMinutes:0.#} min");

    /// <returns>Null if the timestamp is not one that PD issues.</returns>
    private static string? Time(ulong timestamp, ClusterClock clock) =>
        timestamp is 0 or > long.MaxValue ? null : TimestampCommand.Time(clock.TimeOf(timestamp));

    private static string Ttl(GCBarrierInfo barrier) =>
        barrier.TtlSeconds switch
        {
            long.MaxValue => "never",
            < 24 * 3600 => TimeSpan.FromSeconds(barrier.TtlSeconds).ToString("c", CultureInfo.InvariantCulture),
            _ => string.Create(CultureInfo.InvariantCulture, $"{barrier.TtlSeconds / 86400.0:0.0} days"),
        };

    private static string Text(ulong number) => number.ToString(CultureInfo.InvariantCulture);
}
