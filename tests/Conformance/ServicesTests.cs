namespace TiKvActors.Conformance;

/// <summary>
/// Tests the ports for TiKV's clients with a foreign client. node/pd.js and node/services.js contain the cases, and
/// each runs all its own once.
/// </summary>
public sealed class ServicesTests
{
    [Fact]
    public async Task Node_js_client_can_use_a_store_and_PD()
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
        await ForeignClient.AssertPassesAsync("services.js", settings);
        await ForeignClient.AssertPassesAsync("pd.js", settings);
        Assert.Equal(0, await playground.TerminateAsync());
    }
}
