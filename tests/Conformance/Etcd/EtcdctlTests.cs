using System.Diagnostics;
using System.Text.RegularExpressions;
using Google.Protobuf;
using Grpc.Net.Client;
using TiKvActors.Protocol.Etcdserverpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Conformance.Etcd;

/// <summary>Tests etcd's API with etcd's own command line, on three processes.</summary>
[Trait("Tier", "Full")]
public sealed class EtcdctlTests
{
    private string[] _endpoints = [];

    [Fact, NeedsProgram("etcdctl")]
    public async Task Keys_watches_locks_and_elections_survive_a_kill_of_the_PD_node()
    {
        await using var playground = await PlaygroundProcess.StartAsync(
            $"--ephemeral --api v1 {PlaygroundProcess.NoSchedulers} --processes"
        );
        _endpoints = playground.Endpoints.Split(',');
        using var channel = GrpcChannel.ForAddress($"http://{playground.Endpoint}");
        var pd = new Uri(
            (await new PD.PDClient(channel).GetMembersAsync(new GetMembersRequest())).Leader.ClientUrls[0]
        ).Authority;

        // So much data makes the next PD recover from a snapshot in several parts. It also compacts the history, so it
        // comes first.
        var large = new PutRequest
        {
            Key = ByteString.CopyFromUtf8("large"),
            Value = ByteString.CopyFrom(new byte[1 << 20]),
        };
        for (var i = 0; i < 17; i++)
            await new KV.KVClient(channel).PutAsync(large);
        var revision = (await new KV.KVClient(channel).PutAsync(large)).Header.Revision;

        await using var holder = Start("lock --ttl=30 mutex");
        await using var leader = Start("elect office first");
        await Task.WhenAll(holder.PrintsAsync("mutex/"), leader.PrintsAsync("first"));
        await using var waiter = Start("lock --ttl=30 mutex");
        await using var candidate = Start("elect office second");
        await Eventually.TrueAsync(
            async () => (await RunAsync("get --from-key m --keys-only")).Count('/') == 4,
            "the waiter and the candidate have queued up"
        );
        await using var watcher = Start($"watch --prefix k --rev={revision}");
        await RunAsync("put k1 before");
        await watcher.PrintsAsync("before");

        var node = Array.IndexOf(_endpoints, pd) + 1;
        using (
            var process = Process.GetProcessById(
                int.Parse(Regex.Match(playground.Output, $@"(?<=node {node} is process )\d+").Value)
            )
        )
            process.Kill();
        _endpoints = [.. _endpoints.Except([pd])];

        Assert.Equal("k1\nbefore", await RunAsync("get k1"));
        // Once this lease has expired, the lock has outlasted its own TTL under the new PD.
        var lease = (await RunAsync("lease grant 40")).Split(' ')[1];
        await RunAsync($"put k2 after --lease={lease}");
        await Eventually.TrueAsync(() => watcher.Lines.Count >= 9, "the lease expires");
        Assert.Equal(["PUT", "k1", "before", "PUT", "k2", "after", "DELETE", "k2", ""], watcher.Lines);
        Assert.All([holder, leader, waiter, candidate], program => Assert.False(program.HasExited, program.Output));
        Assert.Empty(waiter.Lines.Concat(candidate.Lines));

        await RunAsync($"lease revoke {leader.Lines[0].Split('/')[1]}");
        await holder.KillAsync();
        await Task.WhenAll(waiter.PrintsAsync("mutex/"), candidate.PrintsAsync("second"));
    }

    private string[] Arguments(string command) =>
        [
            "etcdctl",
            $"--endpoints={string.Join(',', _endpoints)}",
            "--command-timeout=60s",
            "--dial-timeout=30s",
            .. command.Split(' '),
        ];

    private TestProcess Start(string command) => new(Arguments(command));

    private async Task<string> RunAsync(string command) => (await Programs.RunAsync(Arguments(command))).TrimEnd();
}
