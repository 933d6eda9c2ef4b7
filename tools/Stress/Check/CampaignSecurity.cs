using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Certificates;
using TiKvActors.Host.Playground;

namespace TiKvActors.Stress.Check;

/// <summary>
/// Gives a check TLS and access control. This process is an administrator, and a client process that uses gRPC is a
/// user with one keyspace.
/// </summary>
internal sealed class CampaignSecurity
{
    private const string Administrator = "admin";
    private const string Tenant = "tenant";

    private readonly PlaygroundTls _playground;

    /// <summary>Creates the certificates in a subdirectory of the directory.</summary>
    public CampaignSecurity(string directory)
    {
        _playground = new PlaygroundTls(directory);
        Folder = Path.Combine(directory, "certs");
        new CertificateDirectory(Folder).Issue(Tenant, [], TimeSpan.FromDays(30));
    }

    public string Folder { get; }

    /// <summary>The settings of every node, as <c>key=value</c>.</summary>
    public IEnumerable<string> Settings => _playground.Settings;

    public TikvTlsOptions AdministratorTls => TlsOf(Administrator, Folder);

    /// <param name="folder">The value of <see cref="Folder"/>.</param>
    public static TikvTlsOptions ClientTls(string folder, bool sendsActorMessages) =>
        TlsOf(sendsActorMessages ? PlaygroundTls.Node : Tenant, folder);

    public static async Task EnableAsync(ProcessCluster cluster, CancellationToken cancellation)
    {
        await using var client = await cluster.ConnectAsync(new TikvClientOptions(), cancellation);
        await client.Admin.Access.GrantAsync(new UserGrant(Administrator, Privilege.Admin), cancellation);
        await client.Admin.Access.GrantAsync(new UserGrant(Tenant, Privilege.Write, "DEFAULT"), cancellation);
        await client.Admin.Access.SetEnabledAsync(true, cancellation);
    }

    private static TikvTlsOptions TlsOf(string user, string folder)
    {
        var certificates = new CertificateDirectory(folder);
        return new TikvTlsOptions
        {
            CaFile = certificates.CertificateFile(CertificateDirectory.Ca),
            CertificateFile = certificates.CertificateFile(user),
            KeyFile = certificates.KeyFile(user),
        };
    }
}
