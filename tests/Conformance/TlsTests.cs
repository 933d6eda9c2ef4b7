using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using TiKvActors.Node.Web;

namespace TiKvActors.Conformance;

/// <summary>
/// Tests TLS with both versions of HTTP, client certificates, and certificate files that change while the server runs.
/// </summary>
public sealed class TlsTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();
    private readonly CertificateAuthority _authority = CertificateAuthority.Create("Authority");

    public void Dispose() => _directory.Dispose();

    [Theory]
    [InlineData("1.1", "page by HTTP/1.1\n")]
    [InlineData("2.0", "page by HTTP/2\n")]
    public async Task The_version_of_HTTP_is_negotiated(string version, string page)
    {
        await using var server = await StartAsync(clientCaFile: null);
        Assert.Equal(page, await PageAsync(server, _authority, null, version));
    }

    [Fact]
    public async Task Client_that_offers_both_versions_gets_HTTP_1_and_may_still_speak_HTTP_2()
    {
        const byte SettingsFrame = 4;
        await using var server = await StartAsync(clientCaFile: null);
        using var client = new TcpClient("127.0.0.1", server.Port);
        await using var tls = new SslStream(client.GetStream());
        var options = new SslClientAuthenticationOptions
        {
            ApplicationProtocols = [SslApplicationProtocol.Http2, SslApplicationProtocol.Http11],
            RemoteCertificateValidationCallback = (_, _, _, _) => true,
        };
        await tls.AuthenticateAsClientAsync(options);
        Assert.Equal(SslApplicationProtocol.Http11, tls.NegotiatedApplicationProtocol);

        await tls.WriteAsync("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"u8.ToArray());
        var frameHeader = new byte[9];
        await tls.ReadExactlyAsync(frameHeader);

        Assert.Equal(SettingsFrame, frameHeader[3]);
    }

    [Fact]
    public async Task Clients_without_a_certificate_of_the_CA_are_refused()
    {
        await using var server = await StartAsync(CaFile(_authority));
        Assert.Equal("page by HTTP/2\n", await PageAsync(server, _authority, _authority.Certificate("client", [])));
        await RefusedAsync(server, null);
        await RefusedAsync(server, CertificateAuthority.Create("Elsewhere").Certificate("stranger", []));
        await RefusedAsync(server, _authority.Certificate("only-server", [], onlyForServers: true));
        await RefusedAsync(server, _authority.Certificate("expired", [], firstDay: -3, lastDay: -1));
        Assert.Equal("page by HTTP/2\n", await PageAsync(server, _authority, _authority.Certificate("client", [])));
    }

    [Fact]
    public async Task Changed_certificate_files_apply_to_new_connections()
    {
        var second = CertificateAuthority.Create("Second");
        var file = CaFile(_authority);
        await using var server = await StartAsync(file);
        var first = _authority.Certificate("client", []);
        var client = second.Certificate("client", []);
        Assert.Equal("page by HTTP/2\n", await PageAsync(server, _authority, first));

        second.WritePem(second.Certificate("server", ["127.0.0.1"]), _directory.File("server"), null);
        File.WriteAllText(file, second.Pem);
        await Eventually.TrueAsync(
            async () => await TryPageAsync(server, second, client) is not null,
            "the new certificates are not taken"
        );
        await RefusedAsync(server, first);
    }

    [Theory]
    [InlineData("server.pem")]
    [InlineData("server.key")]
    [InlineData("Authority.pem")]
    public async Task Certificate_file_that_cannot_be_read_is_named(string file)
    {
        var settings = Settings(CaFile(_authority));
        File.Delete(_directory.File(file));
        var missing = await Assert.ThrowsAsync<IOException>(() => StartAsync(settings));
        Assert.Contains(_directory.File(file), missing.Message);
        File.WriteAllText(_directory.File(file), "no PEM");
        var broken = await Assert.ThrowsAsync<IOException>(() => StartAsync(settings));
        Assert.Contains(_directory.File(file), broken.Message);
    }

    private async Task RefusedAsync(TestServer server, X509Certificate2? certificate) =>
        await Assert.ThrowsAsync<HttpRequestException>(() => PageAsync(server, null, certificate));

    private static async Task<string?> TryPageAsync(
        TestServer server,
        CertificateAuthority authority,
        X509Certificate2 client
    )
    {
        try
        {
            return await PageAsync(server, authority, client);
        }
        catch (HttpRequestException)
        {
            return null;
        }
    }

    /// <param name="authority">The issuer that the server's certificate must have; null accepts any.</param>
    private static async Task<string> PageAsync(
        TestServer server,
        CertificateAuthority? authority,
        X509Certificate2? client,
        string version = "2.0"
    )
    {
        var handler = new SocketsHttpHandler();
        if (client is not null)
            handler.SslOptions.LocalCertificateSelectionCallback = (_, _, _, _, _) => client;
        if (authority is null)
        {
            handler.SslOptions.RemoteCertificateValidationCallback = (_, _, _, _) => true;
        }
        else
        {
            var policy = new X509ChainPolicy
            {
                TrustMode = X509ChainTrustMode.CustomRootTrust,
                RevocationMode = X509RevocationMode.NoCheck,
            };
            policy.CustomTrustStore.ImportFromPem(authority.Pem);
            handler.SslOptions.CertificateChainPolicy = policy;
        }

        using var http = new HttpClient(handler)
        {
            DefaultRequestVersion = new Version(version),
            DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        return await http.GetStringAsync(new Uri($"https://127.0.0.1:{server.Port}/page"));
    }

    private string CaFile(CertificateAuthority authority)
    {
        File.WriteAllText(_directory.File("Authority.pem"), authority.Pem);
        return _directory.File("Authority.pem");
    }

    private TlsSettings Settings(string? clientCaFile) =>
        _authority.WritePem(_authority.Certificate("server", ["127.0.0.1"]), _directory.File("server"), clientCaFile);

    private Task<TestServer> StartAsync(string? clientCaFile) => StartAsync(Settings(clientCaFile));

    private static Task<TestServer> StartAsync(TlsSettings settings) =>
        TestServer.StartAsync(s => s with { Tls = new TlsFiles(settings, [], TimeProvider.System) });
}
