using Akka.Actor.Setup;
using Microsoft.AspNetCore.Routing;

namespace TiKvActors.Node.Http;

/// <summary>
/// Endpoints that the program adds to the stores' status port, such as <c>/metrics</c>. An application that embeds a
/// node exports the meter <c>TiKvActors</c> together with its own metrics instead.
/// </summary>
internal sealed class StatusEndpointsSetup(Action<IEndpointRouteBuilder> map) : Setup
{
    internal void Map(IEndpointRouteBuilder routes) => map(routes);
}
