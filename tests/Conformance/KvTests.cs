namespace TiKvActors.Conformance;

/// <summary>
/// Tests a client of raw keys while regions split, leaders move and stores die. node/kv.js contains the cases,
/// and starts its own playground.
/// </summary>
public sealed class KvTests
{
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Node_js_client_can_use_raw_keys_while_regions_split_and_stores_die()
    {
        using var directory = new TemporaryDirectory();
        var config = directory.File("limits.conf");
        await File.WriteAllTextAsync(config, "tikv.grpc.max-response-size = 4 MiB");
        var offset = Ports.FreeOffset();
        var (pds, stores, _) = Ports.At(offset);
        string[] playground =
        [
            "dotnet",
            TkvProcess.Program,
            "playground",
            "--ephemeral",
            "--processes",
            "--api",
            "v1",
            "--port-offset",
            $"{offset}",
            "--config",
            config,
        ];
        await ForeignClient.AssertPassesAsync(
            "kv.js",
            new
            {
                pds,
                stores,
                playground,
            }
        );
    }
}
