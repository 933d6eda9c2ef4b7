using System.Text;
using TiKvActors.Client;
using TiKvActors.Host.Terminal;
using TiKvActors.Stress;

namespace TiKvActors.Faults.Disasters;

[Trait("Tier", "Full")]
public class QuorumTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Calls_without_a_quorum_fail_with_that_reason_and_succeed_again_when_it_is_back(bool byKill)
    {
        using var directory = new TemporaryDirectory();
        var options = ProcessCluster.Options(directory.Path, 3, pds: 1);
        await using var cluster = await ProcessCluster.StartAsync(options, _ => { }, CancellationToken.None);
        await using var tikv = await TikvClient.ConnectAsync(
            cluster.Endpoints,
            new TikvClientOptions { CallTimeout = TimeSpan.FromSeconds(8) }
        );
        var client = tikv.Raw;
        await client.PutAsync(Bytes("k"), Bytes("v"));
        // Store 1 keeps running, because it has PD. Each command is a new client, and has to connect to PD first.
        await Task.WhenAll(cluster.Nodes.Skip(1).Select(n => byKill ? n.KillAsync() : n.StopAsync()));

        // If store 1 was the leader, it takes a while to notice that it has lost its quorum. On a busy machine, the
        // response to a write can also be so late that the client reports an unknown outcome. The calls are therefore
        // repeated until they fail with the expected error.
        foreach (
            var failure in new[]
            {
                await FailureOfAsync(() => client.GetAsync(Bytes("k"))),
                await FailureOfAsync(() => client.PutAsync(Bytes("k"), Bytes("w"))),
                await RunAsync(cluster, "get", "k"),
                await RunAsync(cluster, "put", "k", "w"),
            }
        )
        {
            Assert.Matches("region [0-9]+ has no quorum \\(of its 3 voters, store", failure);
            Assert.Equal(2, failure.Split(" did not respond: ").Length - 1);
            Assert.Equal(1, failure.Split(" responded: ").Length - 1);
        }

        await cluster.Nodes[2].StartAsync();
        await Eventually.TrueAsync(
            async () =>
            {
                try
                {
                    await client.PutAsync(Bytes("k"), Bytes("x"));
                    return true;
                }
                catch (TikvException)
                {
                    return false;
                }
            },
            "writes succeed"
        );
        Assert.Equal(Bytes("x"), await client.GetAsync(Bytes("k")));
    }

    /// <returns>The error message for a missing quorum.</returns>
    private static Task<string> FailureOfAsync(Func<Task> call) =>
        Eventually.NotNullAsync(
            async () =>
            {
                try
                {
                    await call();
                    return null;
                }
                catch (TikvException e)
                {
                    var lacksLeader = e.Message.Contains("A region needs a majority", StringComparison.Ordinal);
                    return e is DeadlineExceededException && lacksLeader ? e.Message : null;
                }
            },
            "a call fails for want of a quorum"
        );

    /// <returns>The error message of a command that fails with exit status 1.</returns>
    private static Task<string> RunAsync(ProcessCluster cluster, params string[] arguments) =>
        Eventually.NotNullAsync(
            async () =>
            {
                var (exitCode, output, error) = await Programs.TryTkvAsync([
                    "raw",
                    .. arguments,
                    "--timeout",
                    "8",
                    "--endpoint",
                    cluster.Endpoints,
                ]);
                if (exitCode == ExitCode.Undetermined)
                    return null;
                Assert.Equal((ExitCode.Failed, ""), (exitCode, output));
                return error;
            },
            "a command fails for want of a quorum"
        );

    private static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);
}
