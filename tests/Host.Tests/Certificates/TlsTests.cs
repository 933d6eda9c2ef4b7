using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using Akka.Actor;

namespace TiKvActors.Host.Tests.Certificates;

/// <summary>
/// Tests a cluster and its commands over TLS, with the settings that docs/operating/tls.md shows.
/// </summary>
public sealed class TlsTests(ITestOutputHelper print) : IDisposable
{
    private const string DocumentedDirectory = "/etc/tikvactors";

    private readonly TemporaryDirectory _directory = new();
    private readonly CertificateAuthority _authority = CertificateAuthority.Create("Cluster");

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task Cluster_with_the_documented_TLS_settings_refuses_foreign_certificates()
    {
        var settings = Settings();
        WritePem(_authority, "client");
        WritePem(CertificateAuthority.Create("Elsewhere"), "stranger");
        await using var playground = await PlaygroundProcess.StartAsync($"--ephemeral --config \"{settings}\"");
        Assert.Equal((0, ""), await TkvAsync(playground, "raw put hello world --timeout 60", "client"));
        Assert.Equal((0, "world"), await TkvAsync(playground, "raw get hello --timeout 60", "client"));

        foreach (var certificate in new[] { "stranger", null })
        {
            var (exitCode, output) = await TkvAsync(playground, "raw get hello --timeout 3", certificate);
            Assert.Equal(1, exitCode);
            Assert.Contains("no response from", output, StringComparison.Ordinal);
        }

        Assert.Equal((0, "world"), await TkvAsync(playground, "raw get hello --timeout 60", "client"));
        foreach (var port in new[] { 2379, 20160, 20180, 8558 })
        {
            Assert.True(
                await RespondsAsync(port + playground.PortOffset, "client"),
                $"port {port} answers who has a certificate"
            );
            Assert.False(await RespondsAsync(port + playground.PortOffset, null), $"port {port} answers anybody");
        }

        await CheckConsoleProxyAsync(playground);
        using var plaintext = new Stranger();
        await Assert.ThrowsAsync<ActorNotFoundException>(() =>
            plaintext.IdentifyAsync(playground.ActorAddress, "/user/tikv", TimeSpan.FromSeconds(3))
        );
        Assert.Equal(0, await playground.TerminateAsync());
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Failed_handshakes_with_one_node_do_not_stop_the_others()
    {
        await using var cluster = new ServerCluster(3, print) { Settings = $"--config \"{Settings()}\"" };
        WritePem(_authority, "client");
        WritePem(_authority, "wrong", "db.example.com");
        await cluster.StartAsync(0, 1, 2);
        await cluster[2].KillAsync();

        using (var closer = new TcpListener(IPEndPoint.Parse(cluster.AddressOf(2))))
        {
            closer.Start();
            for (var attempt = 0; attempt < 6; attempt++)
                (await closer.AcceptSocketAsync().WaitAsync(TimeSpan.FromSeconds(60))).Dispose();
        }

        await OthersServeAsync();
        var wrong = cluster.Launch(
            2,
            $"--set tikv.tls.certificate-file={_directory.File("wrong.pem")} --set "
                + $"tikv.tls.key-file={_directory.File("wrong.key")}"
        );
        await wrong.PrintsAsync("the node's certificate is not for its host 127.0.0.1");
        await cluster[0].PrintsAsync("is for another host");
        await OthersServeAsync();

        await wrong.KillAsync();
        await cluster.StartAsync(2);

        async Task OthersServeAsync()
        {
            Assert.Equal(
                (0, ""),
                await RunAsync($"raw put hello world --endpoint {cluster.Endpoints} {TlsArguments("client")}")
            );
            Assert.DoesNotContain(
                "CoordinatedShutdown",
                cluster[0].Output + cluster[1].Output,
                StringComparison.Ordinal
            );
        }
    }

    /// <summary>Checks that <c>tkv console</c> lends its certificate to one browser, and to nobody else.</summary>
    private async Task CheckConsoleProxyAsync(PlaygroundProcess playground)
    {
        var command = $"console 127.0.0.1:{8558 + playground.PortOffset} --no-browser";
        Assert.Contains("If it uses TLS, give --cacert", (await RunAsync(command)).Output, StringComparison.Ordinal);
        await using var proxy = new TkvProcess($"{command} {TlsArguments("client")}");
        await proxy.PrintsAsync("http://127.0.0.1:");
        var url = new Uri(
            proxy.Output.Split('\n').Single(line => line.StartsWith("http://", StringComparison.Ordinal))
        );
        using var browser = new HttpClient { BaseAddress = url };
        using var other = new HttpClient { BaseAddress = url };
        Assert.Equal(HttpStatusCode.Forbidden, (await other.GetAsync("/data")).StatusCode);
        Assert.Contains("Overview", await browser.GetStringAsync(url), StringComparison.Ordinal);
        Assert.Contains("world", await browser.GetStringAsync("/data"), StringComparison.Ordinal);
        Assert.Equal(HttpStatusCode.Forbidden, (await other.GetAsync(url)).StatusCode);

        foreach (
            var (origin, status) in new[]
            {
                ("attacker.example", HttpStatusCode.Forbidden),
                (url.Authority, HttpStatusCode.OK),
            }
        )
        {
            using var action = new HttpRequestMessage(
                HttpMethod.Post,
                "/actions/pause-scheduler?scheduler=balance-leader"
            );
            action.Headers.Add("Origin", $"http://{origin}");
            Assert.Equal(status, (await browser.SendAsync(action)).StatusCode);
        }

        Assert.Contains(
            "requested by node client",
            await browser.GetStringAsync("/events?kind=action"),
            StringComparison.Ordinal
        );
        Assert.Equal(0, await proxy.TerminateAsync());
    }

    /// <summary>Returns whether the port answers an HTTPS request with this client certificate.</summary>
    private async Task<bool> RespondsAsync(int port, string? certificate)
    {
        using var handler = new SocketsHttpHandler();
        handler.SslOptions.RemoteCertificateValidationCallback = (_, _, _, _) => true;
        if (certificate is not null)
        {
            var shown = X509Certificate2.CreateFromPemFile(
                _directory.File(certificate + ".pem"),
                _directory.File(certificate + ".key")
            );
            handler.SslOptions.ClientCertificates = new X509CertificateCollection { shown };
        }

        using var http = new HttpClient(handler);
        try
        {
            using var response = await http.GetAsync(new Uri($"https://127.0.0.1:{port}/"));
            return true;
        }
        catch (HttpRequestException)
        {
            return false;
        }
    }

    [Fact]
    public async Task A_certificate_that_cannot_be_loaded_is_named_by_nodes_and_commands()
    {
        var settings = Settings();
        File.Delete(_directory.File("node.pem"));
        await using var playground = PlaygroundProcess.Launch($"--ephemeral --config \"{settings}\"");
        Assert.Equal(1, await playground.ExitAsync());
        await playground.PrintsAsync($"Could not find file '{_directory.File("node.pem")}'");
        var (exitCode, output) = await TkvAsync(playground, "raw get hello", "missing");
        Assert.Equal(2, exitCode);
        Assert.Contains(_directory.File("missing.pem"), output, StringComparison.Ordinal);
        Assert.DoesNotContain("a bug", playground.Output + output, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("nowhere.conf", null)]
    [InlineData("broken.conf", "a { b = ")]
    public async Task Settings_file_that_cannot_be_read_is_named(string name, string? text)
    {
        var file = _directory.File(name);
        if (text is not null)
            await File.WriteAllTextAsync(file, text + "\n}}");
        var (exitCode, output) = await RunAsync($"playground --ephemeral --config \"{file}\"");
        Assert.Equal(2, exitCode);
        Assert.Contains(name, output, StringComparison.Ordinal);
    }

    /// <summary>
    /// Returns the documented settings, with certificates for this test in place of the documented files.
    /// </summary>
    private string Settings()
    {
        var page = File.ReadAllText(Path.Combine(Checkout.Root, "docs", "operating", "tls.md"));
        var blocks = page.Split("```hocon\n").Skip(1).Select(block => block.Split("```")[0]);
        var documented = blocks.Single(block => block.Contains(DocumentedDirectory, StringComparison.Ordinal));
        var intermediate = _authority.Intermediate("Nodes");
        WritePem(intermediate, "node");
        File.AppendAllText(_directory.File("node.pem"), "\n" + intermediate.Pem);
        File.WriteAllText(_directory.File("ca.pem"), _authority.Pem);
        var file = _directory.File("node.conf");
        File.WriteAllText(file, documented.Replace(DocumentedDirectory, _directory.Path, StringComparison.Ordinal));
        return file;
    }

    private void WritePem(CertificateAuthority authority, string name, string host = "127.0.0.1")
    {
        var certificate = authority.Certificate(name, [host]);
        File.WriteAllText(_directory.File(name + ".pem"), certificate.ExportCertificatePem());
        File.WriteAllText(_directory.File(name + ".key"), certificate.GetECDsaPrivateKey()!.ExportPkcs8PrivateKeyPem());
    }

    /// <param name="certificate">The command's client certificate; null for none.</param>
    private Task<(int ExitCode, string Output)> TkvAsync(
        PlaygroundProcess playground,
        string arguments,
        string? certificate
    ) => RunAsync($"{arguments} --endpoint {playground.Endpoint} {TlsArguments(certificate)}");

    private string TlsArguments(string? certificate) =>
        $"--cacert \"{_directory.File("ca.pem")}\""
        + (
            certificate is null
                ? ""
                : $" --cert \"{_directory.File(certificate + ".pem")}\" --key "
                    + $"\"{_directory.File(certificate + ".key")}\""
        );

    /// <summary>Runs the program as a separate process. Its output is what it writes to both streams.</summary>
    private static async Task<(int ExitCode, string Output)> RunAsync(string arguments)
    {
        await using var process = new TkvProcess(arguments);
        var exitCode = await process.ExitAsync();
        return (exitCode, process.Output);
    }
}
