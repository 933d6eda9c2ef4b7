using System.Net;

namespace TiKvActors.Cluster.Access;

/// <summary>What the certificate of a connection proves.</summary>
internal enum CallerKind
{
    /// <summary>A certificate that is not a node's. Its grants decide.</summary>
    User,

    /// <summary>
    /// A certificate that the actor protocol accepts. That port has no access control, so the caller is trusted on all.
    /// </summary>
    Node,

    /// <summary>The node has no TLS, so the caller could use the actor protocol, too.</summary>
    Anonymous,
}

/// <summary>The sender of a call.</summary>
/// <param name="Name">The common name of its certificate; empty if none.</param>
/// <param name="Address">Null for a caller in the node's process.</param>
internal sealed record Caller(CallerKind Kind, string Name, IPAddress? Address = null)
{
    /// <summary>What the certificate proves at present.</summary>
    public CallerKind Kind
    {
        get => IsDemoted?.Invoke() == true ? CallerKind.User : field;
    } = Kind;

    /// <summary>
    /// Set for a certificate without usages. Returns whether the policy makes it a user's, which can change while its
    /// connection is open.
    /// </summary>
    public Func<bool>? IsDemoted { get; init; }

    /// <summary>The kind and the name, such as "user shop".</summary>
    public string Title =>
        Kind switch
        {
            CallerKind.User => Name.Length > 0 ? $"user {Name}" : "a certificate without exactly one common name",
            CallerKind.Node => $"node {Name}".TrimEnd(),
            _ => "a client without a certificate",
        };

    public override string ToString()
    {
        if (Address is null)
            return Title;
        if (Kind == CallerKind.Anonymous)
            return $"{Address}";
        return $"{Title} at {Address}";
    }
}
