using System.CommandLine;
using System.Text.Json;
using TiKvActors.Benchmarks;
using TiKvActors.Host.Commands;
using TiKvActors.Stress.Commands;

namespace TiKvActors.Stress.Tests;

/// <summary><c>tkv stress check</c> and <c>tkv measure</c> as a user runs them.</summary>
public class BenchCheckTests
{
    /// <summary>The command exits with 0 only if the history is linearizable and the replicas are equal.</summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Raw_operations_stay_linearizable_during_a_minute_of_faults()
    {
        using var directory = new TemporaryDirectory();
        var (exitCode, output, error) = await RunAsync(
            "stress",
            "check",
            "--seconds",
            "60",
            "--seed",
            "20",
            "--history",
            directory.File("history"),
            "--json"
        );
        Assert.True(exitCode == 0, error + output);
        var report = JsonDocument.Parse(output).RootElement;
        Assert.True(report.GetProperty("passed").GetBoolean());
        Assert.All(report.GetProperty("operations").EnumerateObject(), kind =>
            Assert.True(kind.Value.GetProperty("ok").GetInt32() > 10, output)
        );
        int Sum(string what) =>
            report.GetProperty("faults").EnumerateObject().Sum(kind => kind.Value.GetProperty(what).GetInt32());
        Assert.True(Sum("done") >= 5, output);
        Assert.True(Sum("overlapping") >= 1, output);
        Assert.Contains("fault 1, planned at ", error, StringComparison.Ordinal);

        var again = await RunAsync("stress", "check", "--check-only", directory.File("history"));
        Assert.Equal((0, ""), (again.ExitCode, again.Error));
        Assert.EndsWith("verdict    linearizable\n", again.Output, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("raw")]
    [InlineData("txn")]
    [Trait("Tier", "Full")]
    public async Task Histories_stay_correct_while_whole_sites_fail(string workload)
    {
        var (exitCode, output, error) = await RunAsync(
            "stress",
            "check",
            "--sites",
            "a=2,b=2,c=1",
            "--delay",
            "a-b=30ms,a-c=80ms,b-c=80ms",
            "--workload",
            workload,
            "--faults",
            "kill,partition,transfer,split",
            "--clients",
            "9",
            "--seed",
            "3"
        );
        Assert.True(exitCode == 0, error + output);
    }

    [Fact, NeedsProgram("gcc")]
    [Trait("Tier", "Full")]
    public async Task Short_campaign_loses_nothing_and_restores_its_backups()
    {
        var (exitCode, output, error) = await RunAsync("stress", "campaign", "--minutes", "1", "--seed", "5");
        Assert.True(exitCode == 0, error + output);
        Assert.Contains("none lost", output, StringComparison.Ordinal);
        Assert.Contains("bulk loads 4 ingested; all rows are right", output, StringComparison.Ordinal);
        Assert.Contains("backups    4 restored", output, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Transaction_benchmark_measures_an_embedded_node()
    {
        var (exitCode, output, error) = await RunAsync(
            "measure postgres hot --shape embedded --no-postgres --rounds 1 --seconds 1 --warmup 1 --json".Split(' ')
        );
        Assert.True(exitCode == 0, error + output);
        var rows = JsonDocument.Parse(output).RootElement.GetProperty("rows").EnumerateArray();
        Assert.Equal([1, 32], rows.Select(row => row.GetProperty("callers").GetInt32()));
    }

    [Fact]
    public async Task Missing_PostgreSQL_is_reported_with_exit_status_2()
    {
        var (exitCode, output, error) = await RunAsync("measure", "postgres", "--postgres", "no-such-directory");
        Assert.Equal((2, ""), (exitCode, output));
        Assert.Contains("install PostgreSQL", error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Recorded_stale_read_is_reported_with_exit_status_1()
    {
        using var directory = new TemporaryDirectory();
        await File.WriteAllTextAsync(
            directory.File("one"),
            """
            {"format":"tikv-actors-history","version":2,"process":"one"}
            {"at":1000000,"event":"invoke","op":1,"client":1,"do":"put","keys":["k"],"values":["old"]}
            {"at":2000000,"event":"ok","op":1}
            {"at":3000000,"event":"invoke","op":2,"client":1,"do":"put","keys":["k"],"values":["new"]}
            {"at":4000000,"event":"ok","op":2}

            """
        );
        await File.WriteAllTextAsync(
            directory.File("two"),
            """
            {"format":"tikv-actors-history","version":2,"process":"two"}
            {"at":5000000,"event":"invoke","op":1,"client":2,"do":"get","keys":["k"]}
            {"at":6000000,"event":"ok","op":1,"values":["old"]}

            """
        );
        var (exitCode, output, _) = await RunAsync(
            "stress",
            "check",
            "--check-only",
            directory.File("one"),
            directory.File("two")
        );
        Assert.Equal(1, exitCode);
        Assert.Contains("process two, client 2, operation 1 (get): found \"old\"", output, StringComparison.Ordinal);
        Assert.EndsWith("verdict    NOT LINEARIZABLE\n", output, StringComparison.Ordinal);
        Assert.Equal(0, (await RunAsync("stress", "check", "--check-only", directory.File("one"))).ExitCode);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Transactions_keep_snapshot_isolation_under_faults()
    {
        var (exitCode, output, error) = await RunAsync(
            "stress",
            "check",
            "--workload",
            "txn",
            "--seconds",
            "30",
            "--keys",
            "12",
            "--seed",
            "21",
            "--json"
        );
        Assert.True(exitCode == 0, error + output);
        var transactions = Assert.Single(
            JsonDocument.Parse(output).RootElement.GetProperty("operations").EnumerateObject()
        );
        Assert.Equal("txn", transactions.Name);
        Assert.True(transactions.Value.GetProperty("ok").GetInt32() > 100, output);
    }

    /// <summary>The first transaction moves 5 from a to b. Then a read sees only one of the two changes.</summary>
    [Theory]
    [InlineData(0, "\"995 1\",\"1005 2\"", 0, "verdict    serializable")]
    [InlineData(
        0,
        "\"995 1\",null",
        1,
        "ReadSkew: process p, client 1, operation 1 -WriteRead a-> process p, client 2, operation 2"
    )]
    [InlineData(
        0,
        "\"995 1\",null",
        1,
        "process p, client 2, operation 2 found a sum of 1995 in 2 accounts that began with 1000 each"
    )]
    [InlineData(0, "\"995 1\",null", 1, "verdict    NO SNAPSHOT ISOLATION")]
    [InlineData(0, "null,null", 0, "verdict    serializable")]
    [InlineData(4, "null,null", 1, "StaleRead: process p, client 2, operation 2 found nothing in a")]
    public async Task Recorded_transactions_are_checked_for_isolation(
        int began,
        string found,
        int expected,
        string said
    )
    {
        using var directory = new TemporaryDirectory();
        const string Written = """["995 1","1005 2"]""";
        await File.WriteAllTextAsync(
            directory.File("history"),
            $$"""
            {"format":"tikv-actors-history","version":2,"process":"p"}
            {"at":2,"event":"invoke","op":1,"client":1,"do":"txn","began":1,"keys":["a","b"],"values":[null,null],"written":{{Written}}}
            {"at":3,"event":"ok","op":1}
            {"at":4,"event":"invoke","op":2,"client":2,"do":"txn","began":{{began}},"keys":["a","b"]}
            {"at":5,"event":"ok","op":2,"values":[{{found}}]}

            """
        );
        var (exitCode, output, _) = await RunAsync("stress", "check", "--check-only", directory.File("history"));
        Assert.Equal(expected, exitCode);
        Assert.Contains(said, output, StringComparison.Ordinal);
    }

    /// <summary>The command exits with 0 only if clients are served during each fault, and nothing is lost.</summary>
    [Fact, NeedsProgram("gcc"), NeedsNetwork]
    [Trait("Tier", "Full")]
    public async Task Cluster_serves_despite_a_failing_disk_or_link_and_names_the_node()
    {
        string[] cells = ["hung-reads/data/reads", "sync-2s/meta", "flapping-link/data"];
        var (exitCode, output, error) = await RunAsync(["measure", "failover", "--json", .. cells]);
        Assert.True(exitCode == 0, error + output);
        var results = output.TrimEnd().Split('\n').Select(line => JsonDocument.Parse(line).RootElement).ToList();
        Assert.Equal(cells, results.Select(result => result.GetProperty("name").GetString()));
        Assert.All(results, result => Assert.True(result.GetProperty("diagnosis").GetArrayLength() > 0, output));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Clusters_with_many_regions_are_measured()
    {
        var (exitCode, output, error) = await RunAsync(
            "measure",
            "regions",
            "--regions",
            "20",
            "--idle",
            "1",
            "--json"
        );
        Assert.True(exitCode == 0, error);
        var steps = JsonDocument.Parse(output).RootElement.GetProperty("steps").EnumerateArray().ToList();
        Assert.Equal(9, steps.Count);
        // Only the stop of all stores leaves no process.
        Assert.Equal(2, steps.IndexOf(Assert.Single(steps, step => step.GetProperty("memoryBytes").GetInt64() == 0)));
    }

    [Theory]
    [InlineData(
        "--faults kill,flood: must be none, "
            + "or some of "
            + "kill,pause,stop,partition,client-partition,client-kill,client-pause,transfer,split,merge,move,"
            + "shuffle,power-loss,slow-disk,narrow-link",
        "--faults",
        "kill,flood"
    )]
    [InlineData("--seconds 0: must be from 1", "--seconds", "0")]
    public async Task Invalid_arguments_are_named_with_exit_status_2(string expected, params string[] arguments)
    {
        var (exitCode, output, error) = await RunAsync(["stress", "check", .. arguments]);
        Assert.Equal((2, ""), (exitCode, output));
        Assert.Contains(expected, error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Empty_history_is_refused()
    {
        using var directory = new TemporaryDirectory();
        var history = directory.File("history");
        await File.WriteAllTextAsync(history, "");
        await Invalid_arguments_are_named_with_exit_status_2($"{history} is empty", "--check-only", history);
    }

    private static async Task<(int ExitCode, string Output, string Error)> RunAsync(params string[] arguments)
    {
        using var output = new StringWriter();
        using var error = new StringWriter();
        var exitCode = await Tkv.RunAsync(
            arguments[0] == "measure" ? MeasureCommands.Root() : StressCommands.Root(),
            arguments,
            new InvocationConfiguration { Output = output, Error = TextWriter.Synchronized(error) }
        );
        return (exitCode, output.ToString(), error.ToString());
    }
}
