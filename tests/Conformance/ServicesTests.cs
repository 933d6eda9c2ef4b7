namespace TiKvActors.Conformance;

/// <summary>
/// Tests the ports for TiKV's clients with a foreign client. node/pd.js and node/services.js contain the cases, and
/// each runs all of its own once.
/// </summary>
public sealed class ServicesTests
{
    private static readonly Lazy<Task<(ProgramRun Stores, ProgramRun Pd)>> _runs = new(RunAsync);

    public static TheoryData<string> PdCases => ProgramRun.CasesOf("pd.js");

    public static TheoryData<string> StoreCases => ProgramRun.CasesOf("services.js");

    [NodeTheory]
    [MemberData(nameof(PdCases))]
    public async Task Node_js_client_can_use_PD(string sees) => (await _runs.Value).Pd.AssertPassed(sees);

    [NodeTheory]
    [MemberData(nameof(StoreCases))]
    public async Task Node_js_client_can_use_a_store(string sees) => (await _runs.Value).Stores.AssertPassed(sees);

    private static async Task<(ProgramRun Stores, ProgramRun Pd)> RunAsync()
    {
        var offset = Ports.FreeOffset();
        await using var playground = await PlaygroundProcess.StartAsync(
            $"--ephemeral --api v1 {PlaygroundProcess.NoSchedulers}",
            offset
        );
        var (pds, stores, statuses) = Ports.At(offset);
        var settings = new
        {
            pds,
            stores,
            statuses,
        };
        var runs = (await ProgramRun.OfAsync("services.js", settings), await ProgramRun.OfAsync("pd.js", settings));
        Assert.Equal(0, await playground.TerminateAsync());
        return runs;
    }
}
