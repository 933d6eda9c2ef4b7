namespace TiKvActors.Conformance;

/// <summary>
/// Tests a client of raw keys while regions split, leaders move and stores die. node/kv.js contains the cases,
/// and starts its own playground.
/// </summary>
public sealed class KvTests
{
    private static readonly Lazy<Task<ProgramRun>> _run = new(RunAsync);

    public static TheoryData<string> Cases => ProgramRun.CasesOf("kv.js");

    [NodeTheory]
    [MemberData(nameof(Cases))]
    public async Task Node_js_client_can_use_raw_keys_while_regions_split_and_stores_die(string sees) =>
        (await _run.Value).AssertPassed(sees);

    private static async Task<ProgramRun> RunAsync()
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
        return await ProgramRun.OfAsync(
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
