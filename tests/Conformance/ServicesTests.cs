using TiKvActors.Host.Tests;

namespace TiKvActors.Conformance;

/// <summary>
/// Tests the ports for TiKV's clients with a foreign client. node/pd.js and node/services.js contain the cases, and each runs all of its own once.
/// </summary>
public sealed class ServicesTests(ServicesTests.Cluster cluster) : IClassFixture<ServicesTests.Cluster>
{
    public static TheoryData<string> PdCases => ProgramRun.CasesOf("pd.js");

    public static TheoryData<string> StoreCases => ProgramRun.CasesOf("services.js");

    [NodeTheory]
    [MemberData(nameof(PdCases))]
    public void Node_js_client_can_use_PD(string sees) => cluster.Pd!.AssertPassed(sees);

    [NodeTheory]
    [MemberData(nameof(StoreCases))]
    public void Node_js_client_can_use_a_store(string sees) => cluster.Stores!.AssertPassed(sees);

    /// <summary>A playground in a process of its own.</summary>
    public sealed class Cluster : IAsyncLifetime
    {
        internal ProgramRun? Pd { get; private set; }

        internal ProgramRun? Stores { get; private set; }

        public async Task InitializeAsync()
        {
            var offset = PlaygroundProcess.FreePortOffset();
            await using var playground = await QuietPlayground.StartAsync("v1", offset);
            var (pds, stores, statuses) = ClusterPorts.At(offset);
            if (NodePackages.Unavailable is null)
            {
                var settings = new { pds, stores, statuses };
                Stores = await ProgramRun.OfAsync("services.js", settings);
                Pd = await ProgramRun.OfAsync("pd.js", settings);
            }

            Assert.Equal(0, await playground.TerminateAsync());
        }

        public Task DisposeAsync() => Task.CompletedTask;
    }
}
