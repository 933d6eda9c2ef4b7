using System.Text.Json.Nodes;

namespace TiKvActors.Repository.Tests.Deployment;

[Trait("Tier", "Full")]
public sealed class ComposeTests(ITestOutputHelper print)
{
    [Fact, NeedsProgram("docker-compose"), NeedsNetwork]
    public async Task Services_become_healthy_and_store_a_key()
    {
        var file = await Programs.RunAsync(
            "docker-compose",
            "--file",
            "deploy/container/compose.yaml",
            "config",
            "--format",
            "json"
        );
        var services = JsonNode.Parse(file)!.At("services");
        await using var engine = new ContainerEngine(print);

        var first = await StartAsync(engine, services, "tkv1");
        await ContainerEngine.PrintsAsync(first, "waiting: not a member");
        Assert.False(await IsHealthyAsync(first));
        Container[] all =
        [
            first,
            await StartAsync(engine, services, "tkv2"),
            await StartAsync(engine, services, "tkv3"),
        ];
        foreach (var container in all)
            await Eventually.TrueAsync(() => IsHealthyAsync(container), $"{container.Spec.Name} is healthy");

        await engine.ExecAsync(first.Spec, "tkv raw put hello world");
        Assert.Equal("world", await engine.ExecAsync(all[1].Spec, "tkv raw get hello"));
        using var browser = new HttpClient();
        var console = $"http://{engine.AddressOf(first.Spec.Host)}:{services.Text("tkv1/ports/0/target")}";
        Assert.Contains("<html", await browser.GetStringAsync(console));
        await Task.WhenAll(all.Select(container => engine.StopAsync(container, TimeSpan.FromSeconds(40))));

        async Task<bool> IsHealthyAsync(Container node) =>
            (await engine.TryExecAsync(node.Spec, Image.HealthCheck)).ExitCode == 0;
    }

    private static async Task<Container> StartAsync(ContainerEngine engine, JsonNode services, string name)
    {
        var service = services.At(name);
        var mounts = new Dictionary<string, string>
        {
            [service.Text("volumes/0/target")] = await engine.NewVolumeAsync(Image.User, "755"),
            [service.Text("tmpfs/0")] = await engine.NewVolumeAsync("0:0", "1777"),
        };
        var environment = service
            .At("environment")
            .AsObject()
            .ToDictionary(variable => variable.Key, variable => $"{variable.Value}");
        var spec = new ContainerSpec(
            name,
            engine.TakeHost(),
            Image.User,
            service.Number("mem_limit"),
            environment,
            mounts
        );
        return await engine.StartAsync(spec, service.Items("command").Select(word => $"{word}"));
    }
}
