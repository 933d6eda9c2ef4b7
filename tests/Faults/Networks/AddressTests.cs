using System.Net;
using System.Security.Cryptography.X509Certificates;
using TiKvActors.Stress.Networks;

namespace TiKvActors.Faults.Networks;

/// <summary>Tests nodes with IPv6 addresses, and with names that resolve late or only to IPv6 addresses.</summary>
[Trait("Tier", "Full")]
public sealed class AddressTests : IDisposable
{
    private const string Name = "Node.tkv.test";

    private readonly TemporaryDirectory _directory = new();
    private readonly int _offset = Ports.FreeOffset();

    public AddressTests() => File.WriteAllText(_directory.File("nsswitch.conf"), "hosts: files\n");

    public void Dispose() => _directory.Dispose();

    [Fact, NeedsNetwork]
    public async Task Cluster_with_TLS_works_with_IPv6_addresses_however_they_are_written()
    {
        var authority = CertificateAuthority.Create("Cluster");
        var certificate = authority.Certificate("node", ["::1"]);
        var ca = _directory.File("ca.pem");
        var pem = _directory.File("node.pem");
        var key = _directory.File("node.key");
        await File.WriteAllTextAsync(ca, authority.Pem);
        await File.WriteAllTextAsync(pem, certificate.ExportCertificatePem());
        await File.WriteAllTextAsync(key, certificate.GetECDsaPrivateKey()!.ExportPkcs8PrivateKeyPem());
        await File.WriteAllTextAsync(
            _directory.File("node.conf"),
            $$"""
            tikv.tls { certificate-file = "{{pem}}", key-file = "{{key}}", ca-file = "{{ca}}" }
            tikv.management.host = "::1"
            """
        );
        var common = $"--config \"{_directory.File("node.conf")}\" --seed ::1:{Port(2551, 0)},[0::1]:{Port(2551, 1)}";
        await using var first = new TkvProcess($"{Server(0)} --host ::1 {common}");
        await using var second = new TkvProcess($"{Server(1)} --host [0:0::1] --advertise-host ::1 {common}");
        await Task.WhenAll(first.ReadyAsync(), second.ReadyAsync());
        Assert.Contains($"console https://[::1]:{Port(8558, 0)}", first.Output, StringComparison.Ordinal);

        string[] client = ["--endpoint", $"::1:{Port(2379, 1)}", "--cacert", ca, "--cert", pem, "--key", key];
        await Programs.RunTkvAsync(0, ["raw", "put", "key", "value", .. client]);
        Assert.Equal("value\n", (await Programs.RunTkvAsync(0, ["raw", "get", "key", .. client])).Output);
        await Programs.RunTkvAsync(0, ["ctl", "cluster", "leave", $"::1:{Port(2551, 0)}", .. client]);
        Assert.Equal(0, await first.ExitAsync());
    }

    /// <summary>
    /// The PD node's name first doesn't exist, then has another machine's address, and then only an IPv6 address.
    /// </summary>
    [Fact, NeedsNetwork]
    public async Task Nodes_wait_for_their_names_and_use_names_with_only_IPv6_addresses()
    {
        await WriteHostsAsync("::1 store.tkv.test");
        var join = $"--join {Name}:{Port(2551, 0)},store.tkv.test:{Port(2551, 1)}";
        await using var store = WithHosts($"{Server(1)} --role store --host store.tkv.test {join}");
        await using var pd = WithHosts($"{Server(0)} --host {Name} --set tikv.management.host={Name} {join}");
        await pd.PrintsAsync($"waiting: this node's name {Name} does not resolve yet");
        await WriteHostsAsync($"::1 store.tkv.test\n2001:db8::7 {Name}");
        await pd.PrintsAsync("resolves to 2001:db8::7, which is not an address of this machine");
        await WriteHostsAsync($"::1 store.tkv.test {Name}");
        await Task.WhenAll(pd.ReadyAsync(), store.ReadyAsync());

        await using var put = WithHosts($"raw put key value --endpoint {Name}:{Port(2379, 0)}");
        Assert.True(await put.ExitAsync() == 0, put.Output);
        using var http = new HttpClient();
        using var ready = await http.GetAsync(new Uri($"http://[::1]:{Port(8558, 0)}/ready"));
        Assert.Equal(HttpStatusCode.OK, ready.StatusCode);
    }

    /// <summary>
    /// A name that doesn't resolve can't be reached from other machines, but that must not count once it does.
    /// </summary>
    [Fact, NeedsNetwork]
    public async Task Port_whose_name_resolves_late_still_needs_TLS()
    {
        await using var network = new TapNetwork(0);
        await WriteHostsAsync("");
        await using var node = WithHosts($"{Server(0)} --set tikv.management.host={Name}");
        await node.PrintsAsync("does not resolve yet");
        await WriteHostsAsync($"{network.AddressOf(0)} {Name}");
        Assert.Equal(2, await node.ExitAsync());
        await node.PrintsAsync("would be open without TLS");
    }

    private int Port(int first, int node) => first + _offset + node;

    private string Server(int node) =>
        $"server --port-offset {_offset + node} --data \"{_directory.File($"node-{node}")}\"";

    /// <summary>
    /// Overwrites the mounted file in one write. If it were truncated first, a starting node could find no names.
    /// </summary>
    private async Task WriteHostsAsync(string lines)
    {
        using var file = File.OpenHandle(
            _directory.File("hosts"),
            FileMode.OpenOrCreate,
            FileAccess.Write,
            FileShare.ReadWrite
        );
        await RandomAccess.WriteAsync(
            file,
            System.Text.Encoding.ASCII.GetBytes(lines.PadRight(256, '\n')),
            fileOffset: 0
        );
    }

    /// <summary>
    /// Runs a command in a mount namespace in which the test's file replaces /etc/hosts, and no name server is asked.
    /// </summary>
    private TkvProcess WithHosts(string arguments)
    {
        var hosts = _directory.File("hosts");
        var sources = _directory.File("nsswitch.conf");
        var mounts = $"mount --bind {hosts} /etc/hosts && mount --bind {sources} /etc/nsswitch.conf";
        return new TkvProcess(arguments, within: $"unshare --mount sh -c \"{mounts} && exec \\\"$@\\\"\" sh");
    }
}
