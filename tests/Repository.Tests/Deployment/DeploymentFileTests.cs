using System.Text.Json.Nodes;
using System.Xml.Linq;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.Logging;

namespace TiKvActors.Repository.Tests.Deployment;

/// <summary>
/// Checks what <see cref="KubernetesTests"/> can't run: the rest of the chart, the unit for systemd, and the workflows.
/// </summary>
[Trait("Tier", "Full")]
public sealed class DeploymentFileTests
{
    [Fact, NeedsProgram("helm")]
    public async Task Chart_passes_the_linter_with_every_value_set()
    {
        string[] values =
        [
            "image.repository=example.com/tkv",
            "image.tag=v9",
            "image.pullSecrets={registry}",
            "replicas=7",
            "pdNodes=5",
            "tls.allowPlaintext=true",
            "storage.className=fast",
            "env[0].name=AWS_REGION",
            "env[0].value=eu",
            "onePodPerMachine=false",
            "nodeSelector.disk=ssd",
            "tolerations[0].operator=Exists",
            "podAnnotations.team=data",
            @"podLabels.azure\.workload\.identity/use=true",
            "serviceAccountName=backups",
            "clusterDomain=example.org",
        ];
        await Programs.RunAsync([
            "helm",
            "lint",
            "--strict",
            HelmRelease.Chart,
            .. values.Select(value => $"--set={value}"),
        ]);
        var objects = await HelmRelease.RenderAsync(values);
        var container = objects["StatefulSet"].At("spec/template/spec/containers/0");
        Assert.Equal(
            ("example.com/tkv:v9", "eu"),
            (container.Text("image"), container.Named("env", "AWS_REGION").Text("value"))
        );
        var pod = objects["StatefulSet"].At("spec/template");
        Assert.Equal("backups", pod.Text("spec/serviceAccountName"));
        Assert.Equal("true", pod.At("metadata/labels")["azure.workload.identity/use"]!.GetValue<string>());
        Assert.EndsWith(",tkv-4.tkv.shop.svc.example.org:2551", container.Text("args/1"));
        Assert.Contains(
            "tikv.allow-plaintext = on",
            objects["StatefulSet"].Text("spec/template/metadata/annotations/chart.conf")
        );
    }

    [Fact, NeedsProgram("helm")]
    public async Task Chart_refuses_values_that_cannot_work()
    {
        (string Values, string Error)[] cases =
        [
            ("replicas=3", "set tls.secretName"),
            ("tls.secretName=s,replicas=2", "each PD node needs a pod"),
            ("tls.secretName=s,pdNodes=0", "pdNodes"),
            ("tls.secretName=s,pdNodes=1", "pdNodes must be at least 3"),
            ("tls.secretName=s,replica=5", "replica"),
            ("tls.secretName=s,resources.limit.memory=2Gi", "limit"),
            ("tls.secretName=s,env={AWS_REGION}", "env"),
            (@"tls.secretName=s,podLabels.app\.kubernetes\.io/name=other", "podLabels can't change"),
        ];
        foreach (var (values, error) in cases)
        {
            var result = await Programs.TryAsync("helm", "template", "tkv", HelmRelease.Chart, "--set", values);
            Assert.NotEqual(0, result.ExitCode);
            Assert.Contains(error, result.Error);
        }
    }

    [Fact, NeedsProgram("helm")]
    public async Task Chart_refuses_to_leave_out_pods_with_volumes_unless_they_were_removed()
    {
        using var cache = new TemporaryDirectory();
        await using var api = await StartKubernetesApiAsync(
            "data-tkv-2",
            "data-tkv-3",
            "data-tkv-4",
            "data-tkv-test-9",
            "data-other-9",
            "9"
        );
        Assert.Contains("add --set 'removedPods={3,4}'", await ErrorAsync("replicas=3"));
        Assert.Contains("add --set 'removedPods={3,4}'", await ErrorAsync("replicas=3,removedPods={4}"));
        Assert.Contains("includes pod 3, which is in removedPods", await ErrorAsync("replicas=5,removedPods={3,4}"));
        foreach (var values in new[] { "replicas=3,removedPods={3,4}", "replicas=5,removedPods=null", "replicas=0" })
            Assert.Null(await ErrorAsync(values));

        async Task<string?> ErrorAsync(string values)
        {
            var (exitCode, _, error) = await Programs.TryAsync(
                "env",
                $"KUBECACHEDIR={cache.Path}",
                "helm",
                "template",
                "tkv",
                HelmRelease.Chart,
                "--dry-run=server",
                "--disable-openapi-validation",
                "--namespace=shop",
                $"--kube-apiserver={api.Urls.Single()}",
                $"--set=tls.secretName=s,{values}"
            );
            return exitCode == 0 ? null : error;
        }
    }

    /// <summary>Serves as much of Kubernetes' API as helm needs to list the volume claims.</summary>
    private static async Task<WebApplication> StartKubernetesApiAsync(params string[] claims)
    {
        var builder = WebApplication.CreateSlimBuilder();
        builder.WebHost.UseUrls("http://127.0.0.1:0");
        builder.Logging.ClearProviders();
        var api = builder.Build();
        string[] groups = ["apps", "policy"];
        string[] versions = ["v1"];
        api.MapGet("/version", () => new
            {
                major = "1",
                minor = "35",
                gitVersion = "v1.35.0",
            });
        api.MapGet("/api", () => new { versions });
        api.MapGet("/apis", () => new { groups = groups.Select(GroupOf) });
        api.MapGet("/api/v1", () => ResourcesOf("PersistentVolumeClaim", "Service"));
        api.MapGet("/apis/apps/v1", () => ResourcesOf("StatefulSet"));
        api.MapGet("/apis/policy/v1", () => ResourcesOf("PodDisruptionBudget"));
        api.MapGet("/api/v1/namespaces/shop/persistentvolumeclaims", () => new
            {
                apiVersion = "v1",
                kind = "PersistentVolumeClaimList",
                items = claims.Select(name => new { metadata = new { name } }),
            });
        await api.StartAsync();
        return api;

        object GroupOf(string name) =>
            new { name, versions = versions.Select(version => new { groupVersion = $"{name}/{version}", version }) };

        static object ResourcesOf(params string[] kinds) =>
            new
            {
                resources = kinds.Select(kind => new
                {
                    name = $"{kind.ToLowerInvariant()}s",
                    kind,
                    namespaced = true,
                }),
            };
    }

    [Fact, NeedsProgram("helm")]
    public async Task Chart_selects_its_own_pods_and_gives_them_no_privileges()
    {
        var objects = await HelmRelease.RenderAsync("tls.secretName=s");
        var set = objects["StatefulSet"];
        var service = objects["Service"];
        var budget = objects["PodDisruptionBudget"];
        var pod = set.At("spec/template/spec");
        Assert.All(
            [set.At("spec/selector/matchLabels"), service.At("spec/selector"), budget.At("spec/selector/matchLabels")],
            selector => Assert.True(JsonNode.DeepEquals(set.At("spec/template/metadata/labels"), selector))
        );
        Assert.Equal("1", budget.Text("spec/maxUnavailable"));
        Assert.Equal(Image.User, $"{pod.Text("securityContext/runAsUser")}:{pod.Text("securityContext/runAsGroup")}");
        Assert.Equal("true", pod.Text("containers/0/securityContext/readOnlyRootFilesystem"));

        // HelmRelease takes these for granted.
        Assert.Equal(service.Text("metadata/name"), set.Text("spec/serviceName"));
        Assert.Equal(("None", "true"), (service.Text("spec/clusterIP"), service.Text("spec/publishNotReadyAddresses")));
        Assert.Equal(("Parallel", "false"), (set.Text("spec/podManagementPolicy"), pod.Text("enableServiceLinks")));
    }

    [Fact, NeedsProgram("systemd-analyze")]
    public async Task Unit_for_systemd_passes_the_linter()
    {
        using var directory = new TemporaryDirectory();
        var unit = await File.ReadAllTextAsync(Path.Combine(Checkout.Root, "deploy", "systemd", "tkv.service"));
        await File.WriteAllTextAsync(
            directory.File("tkv.service"),
            unit.Replace("/opt/tkv/", AppContext.BaseDirectory)
        );
        var (exitCode, _, error) = await Programs.TryAsync("systemd-analyze", "verify", directory.File("tkv.service"));
        // An unknown setting is only a warning.
        Assert.DoesNotContain("tkv.service", error);
        Assert.Equal(0, exitCode);
    }

    [Fact, NeedsProgram("actionlint")]
    public Task Workflows_pass_the_linter() =>
        Programs.RunAsync(["actionlint", .. Directory.GetFiles(Path.Combine(Checkout.Root, ".github", "workflows"))]);

    [Fact]
    public async Task Release_is_refused_for_a_tag_that_differs_from_the_version()
    {
        using var directory = new TemporaryDirectory();
        var jobs = Yaml.Parse(
                await File.ReadAllTextAsync(Path.Combine(Checkout.Root, ".github/workflows/release.yml"))
            )[0]
            .At("jobs");
        var script = jobs.Items("test/steps").Single(step => $"{step["id"]}" == "version").Text("run");
        var version = XDocument
            .Load(Path.Combine(Checkout.Root, "Directory.Build.props"))
            .Descendants("Version")
            .Single()
            .Value;
        Assert.Equal(["test", "upgrade"], jobs.Items("publish/needs").Select(job => $"{job}"));

        Assert.Equal(1, await CheckAsync($"v{version}-rc1"));
        Assert.Equal(0, await CheckAsync($"v{version}"));
        Assert.Equal($"version={version}\n", await File.ReadAllTextAsync(directory.File("output")));

        async Task<int> CheckAsync(string tag) =>
            (
                await Programs.TryAsync(
                    "env",
                    $"GITHUB_REF_NAME={tag}",
                    $"GITHUB_OUTPUT={directory.File("output")}",
                    "bash",
                    "-ec",
                    script
                )
            ).ExitCode;
    }
}
