using System.Net;

namespace TiKvActors.Support;

/// <summary>
/// The fixture of every test project. It keeps a developer's environment variables from the tests, and from the programs
/// that they start.
/// </summary>
public sealed class TestEnvironment
{
    private const int BlockedThreads = 12;

    /// <summary>These variables could point a test at the developer's own cluster, bucket or collector.</summary>
    private static readonly string[] _removedPrefixes = ["TKV_", "AWS_", "OTEL_", "ETCD"];

    private static readonly string[] _testVariables =
    [
        "TKV_FLIPS",
        "TKV_FULL",
        "TKV_FUZZ_SECONDS",
        "TKV_QUERIES",
        "TKV_RELEASE",
        "TKV_REWRITE",
        "TKV_SEED",
    ];

    public TestEnvironment()
    {
        // The runner and synchronous tests block threads of the pool, which would stall clients for seconds.
        ThreadPool.GetMinThreads(out var workers, out var forIo);
        ThreadPool.SetMinThreads(workers + BlockedThreads, forIo);

        foreach (var name in Environment.GetEnvironmentVariables().Keys.Cast<string>().Except(_testVariables))
        {
            if (_removedPrefixes.Any(prefix => name.StartsWith(prefix, StringComparison.Ordinal)))
                Environment.SetEnvironmentVariable(name, null);
        }

        // This process talks only to its own clusters. Child processes, such as npm, may need the proxy for downloads.
        HttpClient.DefaultProxy = new WebProxy();
        var exempt = Environment.GetEnvironmentVariable("no_proxy") ?? Environment.GetEnvironmentVariable("NO_PROXY");
        foreach (var name in new[] { "no_proxy", "NO_PROXY" })
            Environment.SetEnvironmentVariable(name, $"127.0.0.1,localhost,{exempt}".TrimEnd(','));

        // Child processes live for seconds. Optimizing their code and keeping it read-only would only slow them down.
        Environment.SetEnvironmentVariable("DOTNET_TC_CallCountThreshold", "0x4000");
        Environment.SetEnvironmentVariable("DOTNET_TC_CallCountingDelayMs", "0x64");
        Environment.SetEnvironmentVariable("DOTNET_TieredPGO", "0");
        Environment.SetEnvironmentVariable("DOTNET_EnableWriteXorExecute", "0");
    }
}
