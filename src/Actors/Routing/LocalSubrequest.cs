using Akka.Actor;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Routing;

/// <summary>A part of a routed request that goes to a region of the same node. It never leaves the process.</summary>
/// <param name="Memory">
/// Keeps the response's memory reserved until the sender disposes it. Null: only until the response is sent.
/// </param>
internal sealed record LocalSubrequest(IRegionRequest Request, ResponseQuota.Account? Memory)
    : INoSerializationVerificationNeeded;
