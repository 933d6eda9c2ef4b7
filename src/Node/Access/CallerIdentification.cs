using System.Net;
using System.Security.Cryptography.X509Certificates;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using TiKvActors.Cluster.Access;

namespace TiKvActors.Node.Access;

/// <summary>
/// Identifies the caller. The TLS handshake leaves the <see cref="Caller"/> among the features of its connection.
/// </summary>
internal static class CallerIdentification
{
    private const string CommonNameOid = "2.5.4.3";

    /// <summary>The caller of requests that a client in the node's process passes to the store directly.</summary>
    public static Caller InProcess { get; } = new(CallerKind.Node, "");

    public static Caller Of(HttpContext http) =>
        http.Features.Get<Caller>()
        ?? new Caller(
            http.Features.Get<ITlsConnectionFeature>() is null ? CallerKind.Anonymous : CallerKind.User,
            "",
            http.Connection.RemoteIpAddress
        );

    /// <summary>
    /// Returns the owner of a trusted certificate. It has a name only if the subject has exactly one common name.
    /// </summary>
    /// <param name="isOfNode">Whether the actor protocol would accept the certificate.</param>
    public static Caller Of(X509Certificate2 certificate, bool isOfNode, EndPoint? from)
    {
        var names = certificate
            .SubjectName.EnumerateRelativeDistinguishedNames()
            .Where(part => !part.HasMultipleElements && part.GetSingleElementType().Value == CommonNameOid)
            .ToList();
        var name = names is [var only] ? only.GetSingleElementValue() : null;
        return new Caller(isOfNode ? CallerKind.Node : CallerKind.User, name ?? "", (from as IPEndPoint)?.Address);
    }
}
