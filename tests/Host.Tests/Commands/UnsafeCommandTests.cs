using System.Text;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Tests.Commands;

/// <summary>
/// Tests the dialog of <c>ctl unsafe recover</c>, on a playground that has lost one of its two stores.
/// </summary>
[Trait("Tier", "Full")]
public class UnsafeCommandTests
{
    /// <summary>Runs the command after it on a pseudo-terminal, with script(1).</summary>
    private const string OnTerminal = "sh -c \"exec script -qec \\\"$*\\\" /dev/null\" sh";

    [Fact]
    public async Task Recovery_begins_only_when_yes_is_typed_at_a_terminal()
    {
        await using var playground = await PlaygroundProcess.StartAsync(
            "--ephemeral --stores 2 --pds 1 --set tikv.pd.store-disconnect-time=3s --set "
                + "tikv.store.pd-heartbeat-interval=500ms"
        );
        await using var tikv = await TikvClient.ConnectAsync(playground.Endpoint);
        await tikv.Raw.PutAsync("kept"u8.ToArray(), "1"u8.ToArray());
        var lost = (await tikv.Admin.Stores.ListAsync())
            .Single(s => s.Address != $"127.0.0.1:{playground.FirstStorePort}")
            .Id;
        await playground.TypeAsync("stop 2");
        await Eventually.TrueAsync(
            async () => await ConditionAsync() == StoreCondition.Disconnected,
            () => playground.Output
        );

        Assert.Contains(
            "Without a terminal the command cannot ask, so add --yes",
            await RecoverAsync("yes", within: null, exitCode: 2)
        );
        var refused = await RecoverAsync("y", OnTerminal, exitCode: 1);
        Assert.Contains("lost the majority of the replicas", refused);
        Assert.Matches($@"Store {lost} \(127.0.0.1:\d+\) can never return. Type yes to continue: ", refused);
        Assert.Contains("not confirmed: this step was not begun", refused);
        Assert.Equal(StoreCondition.Disconnected, await ConditionAsync());

        Assert.Contains("all regions have leaders", await RecoverAsync("yes", OnTerminal, exitCode: 0));
        Assert.NotEqual(StoreCondition.Disconnected, await ConditionAsync());
        Assert.Equal("1", Encoding.UTF8.GetString((await tikv.Raw.GetAsync("kept"u8.ToArray()))!));
        Assert.Equal(0, await playground.TerminateAsync());

        async Task<StoreCondition> ConditionAsync() => (await tikv.Admin.Stores.GetStatusAsync(lost))!.Condition;

        async Task<string> RecoverAsync(string response, string? within, int exitCode)
        {
            await using var command = new TkvProcess(
                $"ctl unsafe recover {lost} --endpoint {playground.Endpoint}",
                new Dictionary<string, string> { ["TERM"] = "dumb" },
                within
            );
            await command.TypeAsync(response);
            Assert.True(await command.ExitAsync() == exitCode, command.Output);
            return command.Output;
        }
    }
}
