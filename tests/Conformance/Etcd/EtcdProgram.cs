using System.Collections.Concurrent;
using System.Diagnostics;

namespace TiKvActors.Conformance.Etcd;

/// <summary>A test that needs etcd and etcdctl on the PATH.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class EtcdFactAttribute : FactAttribute
{
    public EtcdFactAttribute()
    {
        var folders = Environment.GetEnvironmentVariable("PATH")?.Split(Path.PathSeparator) ?? [];
        if (!new[] { "etcd", "etcdctl" }.All(program => folders.Any(f => File.Exists(Path.Combine(f, program)))))
            Skip = "etcd or etcdctl is not on the PATH: Debian has them in etcd-server and etcd-client";
    }
}

/// <summary>A process of etcd or etcdctl that runs until it is disposed of.</summary>
internal sealed class EtcdProgram : IDisposable
{
    private readonly Process _process;
    private readonly ConcurrentQueue<string?> _output = new();
    private readonly ConcurrentQueue<string?> _errors = new();

    public EtcdProgram(string program, params string[] arguments)
    {
        _process = Process.Start(
            new ProcessStartInfo(program, arguments) { RedirectStandardOutput = true, RedirectStandardError = true }
        )!;
        _process.OutputDataReceived += (_, line) => _output.Enqueue(line.Data);
        _process.ErrorDataReceived += (_, line) => _errors.Enqueue(line.Data);
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
    }

    public List<string> Lines => [.. _output.OfType<string>()];

    public void AssertRunning() => Assert.False(_process.HasExited, string.Join('\n', _errors));

    public Task PrintsAsync(string text) =>
        Eventually.TrueAsync(
            () => _output.Concat(_errors).Any(line => line?.Contains(text) == true),
            () => $"\"{text}\" is not in: {string.Join('\n', _output.Concat(_errors))}"
        );

    public void Kill()
    {
        _process.Kill();
        _process.WaitForExit();
    }

    public void Dispose()
    {
        Kill();
        _process.Dispose();
    }
}
