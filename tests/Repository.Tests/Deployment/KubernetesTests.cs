using System.Text.Json.Nodes;

namespace TiKvActors.Repository.Tests.Deployment;

/// <summary>
/// Follows the procedures of docs/operating/kubernetes.md with the chart's pods, which have TLS and 1 GiB of memory.
/// </summary>
[Trait("Tier", "Full")]
public sealed class KubernetesTests(ITestOutputHelper print)
{
    [Fact, NeedsProgram("helm"), NeedsNetwork]
    public async Task Cluster_grows_from_three_pods_to_five_and_shrinks_again()
    {
        await using var release = new HelmRelease(print) { Zones = ["a", "a", "b", "c", "d"] };
        await release.UpgradeAsync();
        Assert.Contains("TKA174 This node has a memory budget of 921 MiB", release[0].Process.Output);
        await using var application = new ApplicationPod(release);
        await application.ProgressAsync();
        var first = (release[0], release[1], release[2]);

        await release.UpgradeAsync("replicas=5");
        Assert.Contains("roles pd, store;", release[2].Process.Output);
        await ContainerEngine.PrintsAsync(release[3], "roles store;");
        var labels = (await StoresAsync(release, 3)).Single().At("labels");
        Assert.Equal(("c", "machine-3.example.com"), (labels.Text("zone"), labels.Text("host")));
        await Eventually.TrueAsync(
            async () => (await StoresAsync(release, 3, 4)).Any(store => store.Number("regions") > 0),
            "a replica moves to a new zone"
        );

        foreach (var pod in new[] { 3, 4 })
            await release.ExecAsync(0, $"tkv ctl cluster remove {release.HostOf(pod)}:2551");
        await Eventually.TrueAsync(
            async () => (await StoresAsync(release, 3, 4)).All(store => store.Text("state") == "tombstone"),
            "the stores are empty"
        );
        Assert.Equal((0, 0), (await release[3].Process.ExitAsync(), await release[4].Process.ExitAsync()));
        await release.UpgradeAsync("replicas=3", "removedPods={3,4}");

        Assert.Equal(first, (release[0], release[1], release[2]));
        await AllAreSafeToStopAsync(release);
        await application.EndAsync();
    }

    [Fact, NeedsProgram("helm"), NeedsNetwork]
    public async Task Wrong_setting_does_not_reach_pods_that_the_rollout_has_not_replaced()
    {
        await using var release = new HelmRelease(print);
        await release.UpgradeAsync();
        await release.ChangeValuesAsync("config=tikv.no-such-setting = 1");

        await release.RestartContainerAsync(0);

        await release.ReadyAsync(0);
    }

    /// <summary>All pods have the same certificate, so TLS doesn't notice that a name leads to the wrong pod.</summary>
    [Fact, NeedsProgram("helm"), NeedsNetwork]
    public async Task Pod_returns_after_its_name_has_led_to_another_pod()
    {
        await using var release = new HelmRelease(print);
        await release.UpgradeAsync();
        await using var application = new ApplicationPod(release);
        var host = release[2].Spec.Host;
        await release.DeleteAsync(2);
        await release.CreateAsync(3, host);
        await release.ReadyAsync(3);
        await application.ProgressAsync();

        await release.CreateAsync(2);

        await release.ReadyAsync(2);
        await AllAreSafeToStopAsync(release);
        await application.EndAsync();
    }

    [Fact, NeedsProgram("helm"), NeedsNetwork]
    public async Task Deleted_pod_serves_until_it_is_safe_to_stop_but_not_forever()
    {
        await using var release = new HelmRelease(print);
        await release.UpgradeAsync("stopWaitSeconds=45");
        Container[] remaining;
        await using (var application = new ApplicationPod(release))
        {
            await application.ProgressAsync();
            await AllAreSafeToStopAsync(release);

            // Either pod could be spared, but not both.
            Container[] pods = [release[0], release[1]];
            Task[] deletions = [release.DeleteAsync(0), release.DeleteAsync(1)];
            var first = Array.IndexOf(deletions, await Task.WhenAny(deletions));
            var needed = pods[1 - first];
            var deletion = deletions[1 - first];
            await ContainerEngine.PrintsAsync(needed, "waiting: not safe to stop");
            await application.ProgressAsync();
            Assert.False(deletion.IsCompleted);
            await release.CreateAsync(first);
            await Task.WhenAll(deletions);
            remaining = [release[first], release[2]];
            Assert.DoesNotContain("--stop-wait has expired", needed.Process.Output);
            await application.EndAsync(pod: 2);
        }

        // The whole cluster is deleted, and one pod is gone already. The wait is longer than the 30 s that a stop may
        // take otherwise.
        await release.UpgradeAsync("replicas=0");
        Assert.Contains(remaining, pod => pod.Process.Output.Contains("--stop-wait has expired"));

        await release.UpgradeAsync("replicas=3");
        Assert.Equal("value", await release.ExecAsync(1, "tkv txn get key00000"));
    }

    [Fact, NeedsProgram("helm"), NeedsNetwork]
    public async Task Pod_without_its_volume_and_a_rolling_restart_with_new_addresses_fail_no_write()
    {
        await using var release = new HelmRelease(print) { Zones = ["a", "b", "c"] };
        await release.UpgradeAsync("podAnnotations.team=shop");
        await using var application = new ApplicationPod(release);
        await application.ProgressAsync();
        var others = (release[0], release[2]);

        // The pod replaces its store and its member by itself.
        await release.DeleteAsync(1);
        release.DeleteClaim(1);
        await release.CreateAsync(1);

        await release.ReadyAsync(1);
        await AllAreSafeToStopAsync(release);

        Assert.Equal(others, (release[0], release[2]));
        var hosts = Enumerable.Range(0, 3).Select(pod => release[pod].Spec.Host).ToList();
        await release.UpgradeAsync("config=akka.loglevel = WARNING");
        Assert.All(Enumerable.Range(0, 3), pod => Assert.NotEqual(hosts[pod], release[pod].Spec.Host));
        Assert.DoesNotContain("TKA174", release[0].Process.Output);
        await AllAreSafeToStopAsync(release);
        await application.EndAsync();
    }

    private static async Task<List<JsonNode>> StoresAsync(HelmRelease release, params int[] pods) =>
        [
            .. (await release.ExecAsync(0, "tkv ctl store list --json"))
                .Split('\n')
                .Select(line => JsonNode.Parse(line)!)
                .Where(store => pods.Any(pod => store.Text("address") == $"{release.HostOf(pod)}:2551")),
        ];

    /// <summary>Waits until all data and PD's state have three replicas that are up to date.</summary>
    private static async Task AllAreSafeToStopAsync(HelmRelease release)
    {
        for (var pod = 0; pod < 3; pod++)
        {
            string[] command = ["tkv", "ctl", "cluster", "safe-to-stop", $"{release.HostOf(pod)}:2551"];
            (int ExitCode, string, string) last = default;
            await Eventually.TrueAsync(
                async () => (last = await release.Engine.TryExecAsync(release[0].Spec, command)).ExitCode == 0,
                () => $"{last}"
            );
        }
    }
}
