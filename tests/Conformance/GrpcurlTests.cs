using System.Text.Json;

namespace TiKvActors.Conformance;

/// <summary>
/// Tests the services with <c>grpcurl</c>, as an administrator uses it: without <c>.proto</c> files, so that it learns
/// the services by reflection, and with requests in JSON.
/// </summary>
public sealed class GrpcurlTests
{
    [Fact, NeedsProgram("grpcurl")]
    public async Task Grpcurl_lists_and_calls_the_services_on_the_client_ports()
    {
        var offset = Ports.FreeOffset();
        await using var playground = await PlaygroundProcess.StartAsync(
            $"--ephemeral --api v1 {PlaygroundProcess.NoSchedulers}",
            offset
        );
        var (pds, stores, _) = Ports.At(offset);

        var services = (await RunAsync(pds[0], "list")).Split('\n');
        Assert.Superset(
            new HashSet<string> { "pdpb.PD", "etcdserverpb.KV", "tikvactors.Administration", "grpc.health.v1.Health" },
            services.ToHashSet()
        );
        Assert.Contains("SERVING", await RunAsync(stores[0], "grpc.health.v1.Health/Check"), StringComparison.Ordinal);

        using var members = JsonDocument.Parse(await RunAsync(pds[1], "pdpb.PD/GetMembers"));
        Assert.Equal(3, members.RootElement.GetProperty("members").GetArrayLength());
        var header = new
        {
            cluster_id = members.RootElement.GetProperty("header").GetProperty("cluster_id").GetString(),
        };

        using var found = JsonDocument.Parse(
            await RunAsync(pds[2], "pdpb.PD/GetRegion", new { header, region_key = "a2V5" })
        );
        var region = found.RootElement.GetProperty("region");
        var leader = found.RootElement.GetProperty("leader");
        using var store = JsonDocument.Parse(
            await RunAsync(
                pds[0],
                "pdpb.PD/GetStore",
                new { header, store_id = leader.GetProperty("store_id").GetString() }
            )
        );
        var address = store.RootElement.GetProperty("store").GetProperty("address").GetString()!;
        var context = new
        {
            region_id = region.GetProperty("id").GetString(),
            region_epoch = region.GetProperty("region_epoch"),
            peer = leader,
        };
        Assert.Equal(
            "{}",
            await RunAsync(
                address,
                "tikvpb.Tikv/RawPut",
                new
                {
                    context,
                    key = "a2V5",
                    value = "dmFsdWU=",
                }
            )
        );
        using var got = JsonDocument.Parse(
            await RunAsync(address, "tikvpb.Tikv/RawGet", new { context, key = "a2V5" })
        );
        Assert.Equal("dmFsdWU=", got.RootElement.GetProperty("value").GetString());
    }

    /// <returns>The output of grpcurl, without white space at the end.</returns>
    private static async Task<string> RunAsync(string address, string what, object? request = null)
    {
        string[] data = request is null ? [] : ["-d", JsonSerializer.Serialize(request)];
        var output = await Programs.RunAsync(["grpcurl", "-plaintext", .. data, address, what]);
        return output.TrimEnd();
    }
}
