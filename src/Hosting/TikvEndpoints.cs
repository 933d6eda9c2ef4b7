using System.Diagnostics.CodeAnalysis;
using Akka.Actor;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;
using TiKvActors.Client;
using TiKvActors.Hosting.Applications;
using TiKvActors.Node.Management;

namespace TiKvActors.Hosting;

/// <summary>Adds the database's management endpoints to an application's ASP.NET Core host.</summary>
public static class TikvEndpoints
{
    /// <summary>
    /// Maps the management endpoints of <c>tkv server</c>: the console, <c>alive</c>, <c>ready</c>,
    /// <c>safe-to-stop</c>, <c>config</c> and <c>cluster/members</c>. They refuse every request until you call
    /// <c>RequireAuthorization</c> or <c>AllowAnonymous</c> on the result. For metrics, export the meter
    /// <c>TiKvActors</c>. An application without a node reaches the database through its client, whose grants apply.
    /// </summary>
    /// <param name="routes">The application, or a group of its routes.</param>
    /// <param name="path">The path of the console, below which the other endpoints are.</param>
    /// <param name="configure">Sets what users may do.</param>
    /// <returns>The builder of the endpoints.</returns>
    /// <exception cref="InvalidOperationException">The application has no node, client or actor system.</exception>
    public static IEndpointConventionBuilder MapTikvManagement(
        this IEndpointRouteBuilder routes,
        [StringSyntax("Route")] string path = "/tikv",
        Action<TikvManagementOptions>? configure = null
    )
    {
        ArgumentNullException.ThrowIfNull(routes);
        ArgumentNullException.ThrowIfNull(path);
        var services = routes.ServiceProvider.GetRequiredService<IServiceProviderIsService>();
        if (!services.IsService(typeof(TikvClient)) && !services.IsService(typeof(ActorSystem)))
            throw new InvalidOperationException(
                "the application has neither a client nor a node: call AddTikvClient, AddTikvNode or WithTikv"
            );
        var options = new TikvManagementOptions();
        configure?.Invoke(options);

        var site = new ManagementMount(routes.ServiceProvider, options with { });
        var group = routes.MapGroup(path).ExcludeFromDescription();
        group.Map($"/{{**{ManagementMount.RestOfPath}}}", site.HandleAsync);
        if (options.AllowAnonymousProbes)
        {
            group.Map("/alive", StatusProbes.AliveAsync).AllowAnonymous();
            group.Map("/ready", site.Probes.ReadyAsync).AllowAnonymous();
        }

        return group;
    }
}
