using System.Net;

namespace TiKvActors.Support;

/// <summary>Keeps a developer's environment variables from the tests, and from the programs that they start.</summary>
internal static class TestEnvironment
{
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
        "TKV_SCHEDULED",
        "TKV_SEED",
    ];

    /// <summary>Whether <c>./tkv test</c> decides which projects run at the same time.</summary>
    public static bool IsScheduledByScript => Environment.GetEnvironmentVariable("TKV_SCHEDULED") == "1";

    public static void Isolate()
    {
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

        // Child processes live for seconds. Profile-guided optimization and read-only code only slow down their start.
        Environment.SetEnvironmentVariable("DOTNET_TieredPGO", "0");
        Environment.SetEnvironmentVariable("DOTNET_EnableWriteXorExecute", "0");
    }
}
