using System.Net;
using Akka.Configuration;
using Microsoft.AspNetCore.Http;

namespace TiKvActors.Node.Web;

/// <summary>
/// Keeps other web sites from using a port through the browser of their visitor. A site can send a form to the port,
/// which the Origin header reveals. Or it can point its own name at the port (DNS rebinding), which the Host header
/// reveals. Immutable.
/// </summary>
/// <param name="names">
/// The host names of the port, besides localhost; <c>*</c> represents all. IP addresses are always allowed.
/// </param>
internal sealed class CrossSiteGuard(IReadOnlyCollection<string> names)
{
    /// <summary>
    /// The paths that programs call by any name of a service. They change nothing, and show no keys or settings.
    /// </summary>
    private static readonly string[] _probes = ["/alive", "/ready", "/safe-to-stop", "/status", "/metrics"];

    private static readonly string[] _hostSettings =
    [
        "akka.remote.dot-netty.tcp.hostname",
        "akka.remote.dot-netty.tcp.public-hostname",
        "tikv.grpc.host",
        "tikv.grpc.advertised-host",
        "tikv.management.host",
    ];

    /// <summary>Returns the guard for the HTTP ports of a node.</summary>
    public static CrossSiteGuard Of(Config node)
    {
        // With TLS, a browser checks the name against the certificate.
        if (TlsSettings.From(node) is not null)
            return new CrossSiteGuard(["*"]);
        var ownNames = _hostSettings.Select(setting => node.GetString(setting, "")).Where(name => name.Length > 0);
        return new CrossSiteGuard([.. ownNames, .. node.GetStringList("tikv.allowed-hosts", [])]);
    }

    /// <summary>
    /// Like <see cref="CheckAsync"/>, but forwards all requests of supervisors, load balancers and Prometheus.
    /// </summary>
    public Task CheckUnlessProbeAsync(HttpContext http, RequestDelegate next) =>
        _probes.Contains(http.Request.Path.Value) ? next(http) : CheckAsync(http, next);

    /// <summary>Answers a request with 403 if it may come from another site, and forwards it otherwise.</summary>
    public Task CheckAsync(HttpContext http, RequestDelegate next) =>
        RefusalReason(http.Request) is { } reason
            ? Results.Text(reason + "\n", statusCode: StatusCodes.Status403Forbidden).ExecuteAsync(http)
            : next(http);

    private string? RefusalReason(HttpRequest request)
    {
        // Request.Host would decode an international name, and throw for a malformed one.
        var authority = new HostString($"{request.Headers.Host}");
        var host = authority.Host;
        if (
            !IPAddress.TryParse(host, out _)
            && !names.Contains("*")
            && !names.Append("localhost").Contains(host, StringComparer.OrdinalIgnoreCase)
        )
            return $"this port does not accept the host name \"{host}\": "
                + "use its IP address, or add the name to tikv.allowed-hosts";
        // The scheme is not compared, because a reverse proxy may have terminated TLS.
        var isForeign =
            request.Headers.Origin is { Count: > 0 } origin
            && !(
                Uri.TryCreate(origin, UriKind.Absolute, out var site)
                && site.Authority.Equals(authority.Value, StringComparison.OrdinalIgnoreCase)
            );
        // Another site may link to a page, but may not load it as a script or an image. Browsers send no Origin for
        // those.
        var isEmbedded =
            $"{request.Headers["Sec-Fetch-Site"]}" is "cross-site" or "same-site"
            && !(HttpMethods.IsGet(request.Method) && request.Headers["Sec-Fetch-Dest"] == "document");
        return isForeign || isEmbedded ? "requests from other web sites are refused" : null;
    }
}
