namespace TiKvActors.Repository.Tests.Examples;

/// <summary>Follows the pages that start a cluster, with the commands in their text.</summary>
[Trait("Tier", "Full")]
public sealed class WalkthroughTests : IDisposable
{
    private readonly Shell _shell = new();
    private readonly int _offset = Ports.FreeOffset();

    public void Dispose() => _shell.Dispose();

    /// <summary>DiagnoseTests runs the page's demo, and PackageTests builds programs with the packages.</summary>
    [Fact]
    public async Task Playground_of_getting_started_serves_while_a_node_is_stopped()
    {
        var page = Page.Read("docs/start/getting-started.md");
        var start = page.Section("Run a cluster");
        var write = page.Section("Write and read");
        var stop = page.Section("Stop a node");
        await using var playground = _shell.Start($"{start.Lines[0]} --port-offset {_offset}");
        await playground.ReadyAsync();
        await _shell.RunAsync(
            $"export TKV_ENDPOINT=127.0.0.1:{2379 + _offset},127.0.0.1:{2380 + _offset},127.0.0.1:{2381 + _offset}"
        );
        Assert.True(Directory.Exists(_shell.FileOf("data")));

        Assert.Matches(@"(?s)^Ada\n.*user:1\s+Ada\s+user:2\s+Grace\n.*1$", await _shell.RunAsync(write.Lines));
        Assert.Contains("no such key", await _shell.RunAsync(3, write.Span("raw get a")));
        Assert.Contains("playground", await _shell.RunAsync(write.Span("--help")));
        Assert.Contains(
            """{"key":"airport:ZRH","value":{"code":"ZRH","name":"Zürich"}}""",
            await _shell.RunAsync(page.Section("Import a file").Lines)
        );

        // Each node has a console of its own.
        await playground.PrintsAsync($"also on ports {8559 + _offset}, ");
        using var http = new HttpClient();
        Assert.Contains("\"ready\":true", await http.GetStringAsync($"http://127.0.0.1:{8559 + _offset}/ready"));

        await TypeAsync(stop.Span("stop 1"), "node 1 is stopped");
        await Assert.ThrowsAsync<HttpRequestException>(() =>
            http.GetStringAsync($"http://127.0.0.1:{8558 + _offset}/alive")
        );
        await _shell.RunAsync(stop.Lines);
        Assert.Contains($"127.0.0.1:{2551 + _offset}", await _shell.RunAsync(1, stop.Span("diagnose")));
        await TypeAsync(stop.Span("start 1"), "node 1 is running");
        Assert.Contains(
            $"127.0.0.1:{2551 + _offset}",
            await _shell.RunAsync(stop.Span("store list"), stop.Span("region list"))
        );
        Assert.Equal("Edsger", await _shell.RunAsync("./tkv raw get user:3"));

        async Task TypeAsync(string line, string response)
        {
            await playground.TypeAsync(line);
            await playground.PrintsAsync(response);
        }
    }

    /// <summary>Each machine is an address of the loopback interface, and a directory for its /etc and /var.</summary>
    [Fact]
    public async Task Cluster_on_three_machines_survives_the_loss_of_one()
    {
        var page = Page.Read("docs/start/cluster.md");
        _shell.Replacements["10.0.0."] = "127.0.0.1";
        _shell.Replacements[":2551"] = $":{2551 + _offset}";
        _shell.Replacements[":2379"] = $":{2379 + _offset}";
        await _shell.RunAsync(page.Section("Create certificates").Lines);

        var start = page.Section("Start the nodes").Lines;
        await _shell.RunAsync(start[0]);
        await using var first = StartMachine(1, start[1]);
        await using var second = StartMachine(2, start[2]);
        await using var third = StartMachine(3, start[3]);
        await Task.WhenAll(first.ReadyAsync(), second.ReadyAsync(), third.ReadyAsync());

        var output = await _shell.RunAsync(page.Section("Use it").Lines);
        Assert.All([1, 2, 3], machine => Assert.Contains($"127.0.0.1{machine}:{2551 + _offset}", output));
        await first.KillAsync();
        Assert.Equal("world", await _shell.RunAsync("./tkv raw get hello --timeout 60"));
    }

    private TkvProcess StartMachine(int number, string line)
    {
        var root = _shell.FileOf($"machine-{number}");
        var etc = Directory.CreateDirectory($"{root}/etc/tikvactors").FullName;
        File.Copy(_shell.FileOf("certs/ca.pem"), $"{etc}/ca.pem");
        File.Copy(_shell.FileOf($"certs/db{number}.pem"), $"{etc}/node.pem");
        File.Copy(_shell.FileOf($"certs/db{number}.key"), $"{etc}/node.key");
        File.WriteAllText(
            $"{etc}/tls.conf",
            OnMachine(Page.Read("docs/operating/tls.md").Section("TLS").Blocks.Single().Code)
        );
        // The management port listens on 127.0.0.1, which these machines share.
        return _shell.Start($"{OnMachine(line)} --port-offset {_offset} --set tikv.management.port={8557 + number}");

        string OnMachine(string text) => text.Replace("/var/", $"{root}/var/").Replace("/etc/", $"{root}/etc/");
    }
}
