using System.Runtime.InteropServices;
using TiKvActors.Stress.Networks;
using Way = TiKvActors.Stress.Networks.TapNetwork.Way;

namespace TiKvActors.Repository.Tests.Deployment;

/// <param name="Name">The host name by which others reach the container.</param>
/// <param name="Host">The container's host in the network, from <see cref="ContainerEngine.TakeHost"/>.</param>
/// <param name="User">The ids of the user and the group, as <c>user:group</c>.</param>
/// <param name="Environment">The variables besides those of the image.</param>
/// <param name="Mounts">The directories of this machine, by their paths in the container.</param>
internal sealed record ContainerSpec(
    string Name,
    int Host,
    string User,
    long MemoryBytes,
    IReadOnlyDictionary<string, string> Environment,
    IReadOnlyDictionary<string, string> Mounts
);

internal sealed record Container(ContainerSpec Spec, TkvProcess Process);

/// <summary>
/// Runs this build as a container engine runs the <see cref="Image"/>: with its own network address, with a read-only
/// root directory, and without privileges. .NET is told the memory limit, and the peak of the resident memory is
/// checked against it; no cgroup enforces it.
/// </summary>
internal sealed class ContainerEngine : IAsyncDisposable
{
    private const int Hosts = 8;

    /// <summary>
    /// Takes the new root, the user, pairs of a directory and its mount point, <c>--</c>, the variables and the
    /// command.
    /// </summary>
    private const string Script = """
        set -e
        root=$1 user=$2; shift 2
        mount -t tmpfs -o mode=755 root "$root"
        while [ "$1" != -- ]; do
          mkdir -p "$root$2"
          mount --bind "$1" "$root$2"
          shift 2
        done
        shift
        ln -s /names/hosts "$root/etc/hosts"
        echo 'hosts: files' >"$root/etc/nsswitch.conf"
        echo "app:x:$user::/home/app:/bin/sh" >"$root/etc/passwd"
        mount -o remount,ro "$root"
        exec chroot "$root" setpriv --reuid "${user%:*}" --regid "${user#*:}" --clear-groups --no-new-privs --bounding-set -all env -i "$@"
        """;

    private static readonly string[] _system = ["/usr", "/bin", "/lib", "/lib64", "/etc/ssl", "/proc", "/dev"];

    private readonly ITestOutputHelper _print;
    private readonly TemporaryDirectory _directory = new();
    private readonly TapNetwork _network = new(Hosts);
    private readonly List<int> _freeHosts = [.. Enumerable.Range(1, Hosts)];
    private readonly Dictionary<string, string> _names = new() { ["localhost"] = "127.0.0.1" };
    private readonly List<Container> _containers = [];
    private readonly Lock _gate = new();

    public ContainerEngine(ITestOutputHelper print)
    {
        _print = print;
        Directory.CreateDirectory(_directory.File("root"));
        Directory.CreateDirectory(_directory.File("names"));
        WriteNames();
    }

    /// <summary>
    /// Takes a free host: the given one, or else the one whose address has been unused for the longest time.
    /// </summary>
    public int TakeHost(int? wanted = null)
    {
        lock (_gate)
        {
            var host = wanted ?? _freeHosts[0];
            Assert.True(_freeHosts.Remove(host));
            for (var other = 0; other <= Hosts; other++)
                _network.Set(host, other, default);
            return host;
        }
    }

    public string AddressOf(int host) => _network.AddressOf(host);

    /// <summary>Creates an empty directory for <see cref="ContainerSpec.Mounts"/>.</summary>
    /// <param name="owner">The ids of the user and the group, as <c>user:group</c>.</param>
    public async Task<string> NewVolumeAsync(string owner, string mode)
    {
        var path = _directory.File(Path.GetRandomFileName());
        await Programs.RunAsync(
            "install",
            "-d",
            "-o",
            owner.Split(':')[0],
            "-g",
            owner.Split(':')[1],
            "-m",
            mode,
            path
        );
        return path;
    }

    /// <summary>
    /// Starts a node. Until the node has noticed it, its name is missing or still has its earlier address.
    /// </summary>
    public async Task<Container> StartAsync(ContainerSpec spec, IEnumerable<string> arguments)
    {
        var container = Launch(spec, [.. Image.Entrypoint, .. arguments]);
        string? earlier;
        lock (_gate)
            earlier = _names.GetValueOrDefault(spec.Name);
        if (earlier != AddressOf(spec.Host))
            await PrintsAsync(container, $"waiting: this node's name {spec.Name}");
        lock (_gate)
        {
            _names[spec.Name] = AddressOf(spec.Host);
            WriteNames();
        }

        return container;
    }

    /// <summary>Starts a command, which runs until it is stopped or the engine is disposed.</summary>
    public Container Launch(ContainerSpec spec, IEnumerable<string> command)
    {
        var container = new Container(spec, new TkvProcess(CommandOf(spec, command)));
        lock (_gate)
            _containers.Add(container);
        return container;
    }

    /// <summary>Runs a command with the network, the files and the environment of a container.</summary>
    public Task<(int ExitCode, string Output, string Error)> TryExecAsync(
        ContainerSpec spec,
        params string[] command
    ) => Programs.TryAsync(CommandOf(spec, command));

    /// <summary>Runs a command that must succeed, and returns its output.</summary>
    public async Task<string> ExecAsync(ContainerSpec spec, string command) =>
        (await Programs.RunAsync(CommandOf(spec, command.Split(' ')))).TrimEnd();

    /// <summary>Stops a container by SIGTERM, unless it has ended. Its address then no longer responds.</summary>
    public async Task StopAsync(Container container, TimeSpan grace)
    {
        var (spec, process) = container;
        if (!process.HasExited)
        {
            var peak = File.ReadLines($"/proc/{process.Id}/status")
                .Single(line => line.StartsWith("VmHWM:", StringComparison.Ordinal));
            _print.WriteLine($"{spec.Name} {peak}");
            Assert.InRange(long.Parse(peak["VmHWM:".Length..^"kB".Length]) << 10, 1, spec.MemoryBytes);
            Assert.Equal(0, await process.TerminateAsync().WaitAsync(grace));
        }

        lock (_gate)
        {
            for (var other = 0; other <= Hosts; other++)
                _network.Set(spec.Host, other, Way.Cut);
            _freeHosts.Add(spec.Host);
        }
    }

    public static async Task PrintsAsync(Container container, string text)
    {
        var process = container.Process;
        await Eventually.TrueAsync(
            () => process.Output.Contains(text) || process.HasExited,
            () => $"\"{text}\" in {process.Output}"
        );
        Assert.Contains(text, process.Output);
    }

    /// <summary>
    /// Kills the containers, and prints the last lines of their output. xUnit shows them if the test fails.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_containers.Select(c => c.Process.DisposeAsync().AsTask()));
        foreach (var (spec, process) in _containers)
            _print.WriteLine(
                $"---- {spec.Name} at {AddressOf(spec.Host)}\n"
                    + $"{string.Join('\n', process.Output.Split('\n').TakeLast(40))}"
            );
        await _network.DisposeAsync();
        _directory.Dispose();
    }

    private string[] CommandOf(ContainerSpec spec, IEnumerable<string> command)
    {
        var mounts = new Dictionary<string, string>(spec.Mounts)
        {
            ["/opt/tkv"] = AppContext.BaseDirectory,
            ["/dotnet"] = Path.Combine(RuntimeEnvironment.GetRuntimeDirectory(), "..", "..", ".."),
            ["/names"] = _directory.File("names"),
        };
        return
        [
            .. _network.On(spec.Host).Split(' '),
            "unshare",
            "--mount",
            "sh",
            "-c",
            Script,
            "sh",
            _directory.File("root"),
            spec.User,
            .. _system.Where(Directory.Exists).SelectMany(path => new[] { path, path }),
            .. mounts.SelectMany(mount => new[] { mount.Value, mount.Key }),
            "--",
            "DOTNET_ROOT=/dotnet",
            $"DOTNET_GCTotalPhysicalMemory=0x{spec.MemoryBytes:x}",
            .. Image.Environment.Concat(spec.Environment).Select(variable => $"{variable.Key}={variable.Value}"),
            .. command,
        ];
    }

    private void WriteNames()
    {
        File.WriteAllLines(_directory.File("names/new"), _names.Select(name => $"{name.Value} {name.Key}"));
        File.Move(_directory.File("names/new"), _directory.File("names/hosts"), overwrite: true);
    }
}
