using System.Collections.Concurrent;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;

namespace TiKvActors.Repository.Tests.Deployment;

/// <summary>
/// Renders the chart with helm, and does with the result what Kubernetes' StatefulSet controller and kubelets would do.
/// </summary>
internal sealed partial class HelmRelease(ITestOutputHelper print) : IAsyncDisposable
{
    public const string Chart = "deploy/helm/tikvactors";

    private const string Namespace = "shop";
    private const string Secret = "certificates";

    /// <param name="Template">The template from which the pod was created.</param>
    private sealed record Pod(Container Container, JsonNode Template);

    private readonly HttpClient _kubelet = new(
        new SocketsHttpHandler { UseProxy = false, PooledConnectionLifetime = TimeSpan.Zero }
    );
    private readonly CertificateAuthority _authority = CertificateAuthority.Create("Cluster");
    private readonly ConcurrentDictionary<int, Pod> _pods = [];
    private readonly ConcurrentDictionary<int, string> _claims = [];
    private readonly List<string> _values = [$"tls.secretName={Secret}", "resources.limits.memory=1Gi"];
    private Dictionary<string, JsonNode> _objects = [];

    public ContainerEngine Engine { get; } = new(print);

    /// <summary>The zone of each pod's machine. Pods beyond the list have no such label.</summary>
    public IReadOnlyList<string> Zones { get; init; } = [];

    public Container this[int pod] => _pods[pod].Container;

    private JsonNode StatefulSet => _objects["StatefulSet"];

    private JsonNode Template => StatefulSet.At("spec/template");

    private string Domain => $"{_objects["Service"].Text("metadata/name")}.{Namespace}.svc.cluster.local";

    public string HostOf(int pod) => $"{NameOf(pod)}.{Domain}";

    /// <summary>Returns the chart's objects by their kind.</summary>
    public static async Task<Dictionary<string, JsonNode>> RenderAsync(params IEnumerable<string> values) =>
        Yaml.Parse(
                await Programs.RunAsync([
                    "helm",
                    "template",
                    "tkv",
                    Chart,
                    "--namespace",
                    Namespace,
                    .. values.Select(v => $"--set={v}"),
                ])
            )
            .ToDictionary(document => document.Text("kind"));

    /// <summary>Changes the chart's objects, but no pod yet.</summary>
    public async Task ChangeValuesAsync(params string[] values)
    {
        _values.AddRange(values);
        _objects = await RenderAsync(_values);
    }

    /// <summary>
    /// Installs the chart or changes values. Adds, removes and replaces pods, and waits until the new ones are ready.
    /// </summary>
    public async Task UpgradeAsync(params string[] values)
    {
        await ChangeValuesAsync(values);
        var wanted = Enumerable.Range(0, StatefulSet.Number("spec/replicas")).ToList();
        await Task.WhenAll(_pods.Keys.Except(wanted).Select(DeleteAsync));
        var added = wanted.Except(_pods.Keys).ToList();
        await Task.WhenAll(added.Select(pod => CreateAsync(pod)));
        await Task.WhenAll(added.Select(ReadyAsync));
        foreach (var pod in wanted.OrderDescending().Where(pod => !JsonNode.DeepEquals(_pods[pod].Template, Template)))
        {
            await DeleteAsync(pod);
            await CreateAsync(pod);
            await ReadyAsync(pod);
        }
    }

    /// <summary>Creates a pod at a new address, and waits for its startup probe.</summary>
    /// <param name="freeHost">The host whose address the pod gets; null for the next one.</param>
    public Task CreateAsync(int pod, int? freeHost = null) => StartAsync(pod, Template, Engine.TakeHost(freeHost));

    /// <summary>
    /// Stops a pod's container and starts it again. The pod keeps its template.
    /// </summary>
    public async Task RestartContainerAsync(int pod)
    {
        var template = _pods[pod].Template;
        var host = this[pod].Spec.Host;
        await DeleteAsync(pod);
        await StartAsync(pod, template, Engine.TakeHost(host));
    }

    public async Task DeleteAsync(int pod)
    {
        Assert.True(_pods.TryRemove(pod, out var deleted));
        await Engine.StopAsync(
            deleted.Container,
            TimeSpan.FromSeconds(deleted.Template.Number("spec/terminationGracePeriodSeconds"))
        );
    }

    /// <summary>Deletes a pod's volume: the next pod with that name gets an empty one.</summary>
    public void DeleteClaim(int pod) => Assert.True(_claims.TryRemove(pod, out _));

    public Task ReadyAsync(int pod) => PassesAsync(pod, "readinessProbe");

    /// <summary>Probes a pod as the kubelet does: at its address, and without a certificate.</summary>
    public async Task<bool> ProbeAsync(int pod, string kind)
    {
        var container = _pods[pod].Template.At("spec/containers/0");
        var probe = container.At(kind);
        var port = container.Named("ports", probe.Text("httpGet/port")).Text("containerPort");
        using var timeout = new CancellationTokenSource(TimeSpan.FromSeconds(probe.Number("timeoutSeconds")));
        try
        {
            var url = $"http://{Engine.AddressOf(this[pod].Spec.Host)}:{port}{probe.Text("httpGet/path")}";
            using var response = await _kubelet.GetAsync(url, timeout.Token);
            return response.IsSuccessStatusCode;
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException)
        {
            return false;
        }
    }

    /// <summary>Runs a command that must succeed in a pod, like <c>kubectl exec</c>.</summary>
    public Task<string> ExecAsync(int pod, string command) => Engine.ExecAsync(this[pod].Spec, command);

    public async ValueTask DisposeAsync()
    {
        await Engine.DisposeAsync();
        _kubelet.Dispose();
    }

    private string NameOf(int pod) => $"{StatefulSet.Text("metadata/name")}-{pod}";

    private async Task StartAsync(int pod, JsonNode template, int host)
    {
        var container = template.At("spec/containers/0");
        var environment = new Dictionary<string, string>();
        foreach (var variable in container.Items("env"))
        {
            environment[variable.Text("name")] = variable["valueFrom"] is { } source
                ? ValueFrom(source, pod, host)
                : Expand(variable.Text("value"), environment);
        }

        var mounts = new Dictionary<string, string>();
        foreach (var mount in container.Items("volumeMounts"))
            mounts[mount.Text("mountPath")] = await VolumeAsync(mount.Text("name"), pod, template);
        var user =
            $"{template.Text("spec/securityContext/runAsUser")}:{template.Text("spec/securityContext/runAsGroup")}";
        var memory = long.Parse(container.Text("resources/limits/memory").Replace("Gi", "")) << 30;
        var arguments = container.Items("args").Select(argument => Expand($"{argument}", environment));
        _pods[pod] = new Pod(
            await Engine.StartAsync(new(HostOf(pod), host, user, memory, environment, mounts), arguments),
            template
        );
        await PassesAsync(pod, "startupProbe");
    }

    private Task PassesAsync(int pod, string probe) =>
        Eventually.TrueAsync(
            async () =>
            {
                Assert.False(this[pod].Process.HasExited, this[pod].Process.Output);
                return await ProbeAsync(pod, probe);
            },
            $"the {probe} of {NameOf(pod)} succeeds"
        );

    private string ValueFrom(JsonNode source, int pod, int host) =>
        source.Text("fieldRef/fieldPath") switch
        {
            "metadata.name" => NameOf(pod),
            "status.podIP" => Engine.AddressOf(host),
            "spec.nodeName" => $"machine-{pod}.example.com",
            "metadata.labels['topology.kubernetes.io/zone']" => Zones.ElementAtOrDefault(pod) ?? "",
            var other => throw new NotSupportedException(other),
        };

    private async Task<string> VolumeAsync(string name, int pod, JsonNode template)
    {
        // Volumes belong to root and to the pod's fsGroup. New files get that group, too.
        var owner = $"0:{template.Text("spec/securityContext/fsGroup")}";
        if (StatefulSet.Text("spec/volumeClaimTemplates/0/metadata/name") == name)
        {
            if (!_claims.ContainsKey(pod))
                await Programs.RunAsync(
                    "mkdir",
                    "-m",
                    "700",
                    $"{_claims[pod] = await Engine.NewVolumeAsync(owner, "2775")}/lost+found"
                );
            return _claims[pod];
        }

        var volume = template.Named("spec/volumes", name);
        if (volume["emptyDir"] is not null)
            return await Engine.NewVolumeAsync(owner, "2777");
        var path = await Engine.NewVolumeAsync(owner, "2755");
        if (volume["downwardAPI"] is { } fields)
        {
            foreach (var item in fields.Items("items"))
            {
                var annotation = item.Text("fieldRef/fieldPath").Split('\'')[1];
                await File.WriteAllTextAsync(
                    Path.Combine(path, item.Text("path")),
                    template.At("metadata/annotations").Text(annotation)
                );
            }

            return path;
        }

        Assert.Equal(Secret, volume.Text("secret/secretName"));
        using var certificate = _authority.Certificate("node", [$"*.{Domain}"]);
        await File.WriteAllTextAsync(Path.Combine(path, "ca.crt"), _authority.Pem);
        await File.WriteAllTextAsync(Path.Combine(path, "tls.crt"), certificate.ExportCertificatePem());
        await File.WriteAllTextAsync(
            Path.Combine(path, "tls.key"),
            certificate.GetECDsaPrivateKey()!.ExportPkcs8PrivateKeyPem()
        );
        await Programs.RunAsync([
            "chmod",
            Convert.ToString(volume.Number("secret/defaultMode"), 8),
            .. Directory.GetFiles(path),
        ]);
        return path;
    }

    private static string Expand(string text, Dictionary<string, string> environment) =>
        Reference().Replace(text, reference => environment[reference.Groups[1].Value]);

    [GeneratedRegex(@"\$\((\w+)\)")]
    private static partial Regex Reference();
}
