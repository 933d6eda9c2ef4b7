using TiKvActors.Node.Access;
using TiKvActors.Node.Grpc.Admission;
using TiKvActors.Node.Web;

namespace TiKvActors.Node.Grpc;

/// <summary>The settings of one gRPC port.</summary>
internal sealed record GrpcSettings(string Host, int Port)
{
    /// <summary>The longest request in bytes, before it is inflated and after.</summary>
    public int MaxReceiveBytes { get; init; } = int.MaxValue;

    /// <summary>The budgets of the callers. The ports of a node share them.</summary>
    public PortAdmission Admission { get; init; } = PortAdmission.Unlimited;

    /// <summary>Whether responses are compressed for clients that accept it.</summary>
    public bool CompressesResponses { get; init; }

    /// <summary>How long an HTTP/2 connection may be idle before the server sends a ping.</summary>
    public TimeSpan KeepAliveTime { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>The certificates of the port; null for plaintext.</summary>
    public TlsFiles? Tls { get; init; }

    /// <summary>Keeps other web sites from the port's HTTP endpoints.</summary>
    internal CrossSiteGuard Browsers { get; init; } = new([]);

    /// <summary>The access control of the node; null for a port that only the node's own process can reach.</summary>
    internal NodeAccessControl? Access => Admission.Access;
}
