using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using TiKvActors.Node.Grpc.Services;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Node.Http;

/// <summary>Serves the endpoints of a store's status port.</summary>
internal static class StatusEndpoints
{
    private const string NoSetConfig =
        "SET CONFIG is not supported for stores: change the node's configuration, and restart it";

    public static void Map(IEndpointRouteBuilder routes, ActorBridge actors)
    {
        routes.MapGet("/status", () => actors.Node.HealthFeedback is null ? NotServing() : Results.Ok());
        routes.MapGet("/config", () =>
            ModeOf(actors) is { } mode
                ? Results.Text(Settings(actors, mode) + "\n", ConfigJson.ContentType)
                : NotServing()
        );
        routes.MapPost("/config", () => Results.Text(NoSetConfig, statusCode: StatusCodes.Status400BadRequest));
        actors.System.Settings.Setup.Get<StatusEndpointsSetup>().Value?.Map(routes);
    }

    /// <summary>Returns the settings in effect, with some of them repeated under TiKV's names.</summary>
    private static string Settings(ActorBridge actors, APIVersion mode)
    {
        var system = actors.System;
        var region = system.Settings.Config.GetConfig("tikv.region");
        var split = actors.Node.Settings.Peer.Split;
        var limits = split.FollowsPd ? split.Limits.AtMost(RegionLimits.Smallest) : split.Limits;
        return ConfigJson.Text(
            system,
            (
                "storage",
                new Dictionary<string, object>
                {
                    ["api-version"] = mode == APIVersion.V2 ? 2 : 1,
                    ["enable-ttl"] = mode != APIVersion.V1,
                }
            ),
            (
                "coprocessor",
                new Dictionary<string, object>
                {
                    // TiDB makes the regions of a new index this large. So they get the size that splits would give
                    // them.
                    ["region-split-size"] = $"{limits.Bytes / 2}B",
                    ["region-split-keys"] = limits.Rows / 2,
                }
            ),
            (
                "pessimistic-txn",
                new Dictionary<string, object>
                {
                    ["in-memory"] = region.GetByteSize("max-lock-memory") > 0,
                    ["wait-for-lock-timeout"] = region.GetString("max-lock-wait"),
                }
            )
        );
    }

    /// <returns>Null while the store is closed or doesn't belong to a cluster yet.</returns>
    private static APIVersion? ModeOf(ActorBridge actors) => actors.Node.Engines?.Ident?.ApiVersion;

    private static IResult NotServing() =>
        Results.Text(
            "the store does not serve requests at the moment\n",
            statusCode: StatusCodes.Status503ServiceUnavailable
        );
}
