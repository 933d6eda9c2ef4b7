using TiKvActors.Node.Web;

namespace TiKvActors.Conformance;

/// <summary>Tests the server with @grpc/grpc-js. node/grpc.js contains the cases, and runs all of them once.</summary>
public sealed class NodeTests
{
    private const int MaxReceiveBytes = 1000;

    /// <summary>Runs the program against servers with the echo service, each with other settings.</summary>
    [Fact]
    public async Task Node_js_client_sees_correct_gRPC()
    {
        using var directory = new TemporaryDirectory();
        var tls = Tls(directory);
        await using var plain = await TestServer.StartAsync();
        await using var limited = await TestServer.StartAsync(s =>
            s with
            {
                MaxReceiveBytes = MaxReceiveBytes,
                CompressesResponses = true,
            }
        );
        await using var secure = await TestServer.StartAsync(s =>
            s with
            {
                Tls = new TlsFiles(tls, [], TimeProvider.System),
            }
        );
        await ForeignClient.AssertPassesAsync(
            "grpc.js",
            new
            {
                plain = plain.Port,
                limited = limited.Port,
                secure = secure.Port,
                maxReceiveBytes = MaxReceiveBytes,
                authority = directory.File("authority.pem"),
                certificate = tls.CertificateFile,
                key = tls.KeyFile,
            }
        );
    }

    private static TlsSettings Tls(TemporaryDirectory directory)
    {
        var authority = CertificateAuthority.Create("Conformance");
        File.WriteAllText(directory.File("authority.pem"), authority.Pem);
        var certificate = authority.Certificate("server", ["localhost"]);
        return authority.WritePem(certificate, directory.File("server"), directory.File("authority.pem"));
    }
}
