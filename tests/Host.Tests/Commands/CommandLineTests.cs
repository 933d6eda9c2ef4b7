using System.Globalization;
using System.Text;
using System.Text.Json;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Data;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Tests.Commands;

/// <summary>Commands as a user types them, against one playground.</summary>
[Collection<SharedPlayground>]
public class CommandLineTests(SharedPlayground cluster)
{
    [Fact]
    public async Task Key_can_be_written_read_and_deleted()
    {
        Assert.Equal((0, "", ""), await RunAsync("raw", "put", "greeting", "hello world"));
        Assert.Equal((0, "hello world\n", ""), await RunAsync("raw", "get", "greeting"));
        Assert.Equal(
            (0, """{"key":"greeting","value":"hello world"}""" + "\n", ""),
            await RunAsync("raw", "get", "greeting", "--json")
        );
        Assert.Equal((0, "68656c6c6f20776f726c64\n", ""), await RunAsync("raw", "get", "6772656574696e67", "--hex"));
        Assert.Equal((0, "", ""), await RunAsync("raw", "delete", "greeting"));
        Assert.Equal((3, "", "tkv: no such key: greeting\n"), await RunAsync("raw", "get", "greeting"));
    }

    [Fact]
    public async Task Compact_reports_the_size_of_each_store_and_keeps_the_data()
    {
        await RunAsync("raw", "put", "compacted", "stays");
        var stores = await JsonAsync("ctl", "compact");
        Assert.Equal(
            (await JsonAsync("ctl", "store", "list")).Select(s => s.GetProperty("id").GetUInt64()),
            stores.Select(s => s.GetProperty("store").GetUInt64())
        );
        Assert.All(stores, s => Assert.NotEqual(0ul, s.GetProperty("bytesAfter").GetUInt64()));
        var id = stores[0].GetProperty("store").ToString();
        Assert.Matches(
            $@"^store {id}: [\d.]+ \w+ before, [\d.]+ \w+ now\n$",
            (await RunAsync("ctl", "compact", id)).Output
        );
        Assert.Equal(3, (await RunAsync("ctl", "compact", id, "999999")).ExitCode);
        Assert.Equal("stays\n", (await RunAsync("raw", "get", "compacted")).Output);
    }

    [Fact]
    public async Task Bytes_that_are_not_text_are_escaped_in_input_and_output()
    {
        await RunAsync("raw", "put", @"bin\x00\xFFkey", @"a\x09b\\c");
        Assert.Equal((0, @"a\x09b\\c" + "\n", ""), await RunAsync("raw", "get", @"bin\x00\xFFkey"));
        Assert.Equal(
            (0, @"bin\x00\xFFkey" + "\t" + @"a\x09b\\c" + "\n", ""),
            await RunAsync("raw", "scan", "bin", "bio")
        );
    }

    [Fact]
    public async Task Replicas_of_a_healthy_region_are_verified_as_equal()
    {
        await RunAsync("raw", "put", "verify:a", "1", "--ttl", "1");
        await using var tikv = await TikvClient.ConnectAsync(cluster.Endpoint);
        var id = $"{(await tikv.Admin.Regions.GetByKeyAsync("verify:a"u8.ToArray()))!.Region.Id}";
        var (exitCode, output, _) = await RunAsync("ctl", "region", "verify", id);
        Assert.True(exitCode == 0, output);
        Assert.StartsWith($"region {id}: equal\n", output, StringComparison.Ordinal);
        Assert.EndsWith("1 region verified: 1 equal\n", output, StringComparison.Ordinal);

        using var json = JsonDocument.Parse((await RunAsync("ctl", "region", "verify", id, "--json")).Output);
        var hashes = json
            .RootElement.GetProperty("replicas")
            .EnumerateArray()
            .Select(r => r.GetProperty("hash").GetString())
            .ToList();
        Assert.Equal([hashes[0], hashes[0], hashes[0]], hashes);
        Assert.Equal((3, "", "tkv: no such region: 999999\n"), await RunAsync("ctl", "region", "verify", "999999"));
        Assert.Contains("no such store: 99", (await RunAsync("ctl", "region", "replace-replica", id, "99")).Error);
    }

    [Fact]
    public async Task Transaction_script_is_executed_completely_or_not_at_all()
    {
        Assert.Equal((0, "", ""), await RunAsync("txn", "put", "txn:a", "1"));
        Assert.Equal((0, "1\n", ""), await RunAsync("txn", "get", "txn:a"));
        using var directory = new TemporaryDirectory();
        var file = directory.File("transfer.txt");
        await File.WriteAllTextAsync(file, "put txn:a 2\nput txn:b 3\n");
        Assert.Equal(0, (await RunAsync("txn", "run", file)).ExitCode);
        Assert.Equal("txn:a\t2\ntxn:b\t3\n", (await RunAsync("txn", "scan", "txn:", "txn;")).Output);
        await File.WriteAllTextAsync(file, "put txn:a 4\ninsert txn:b 5\n");
        var (exitCode, _, error) = await RunAsync("txn", "run", file);
        Assert.Equal(1, exitCode);
        Assert.Contains("txn:b", error, StringComparison.Ordinal);
        Assert.Equal("txn:a\t2\ntxn:b\t3\n", (await RunAsync("txn", "scan", "txn:", "txn;")).Output);
        foreach (var word in new[] { "commit", "rollback" })
        {
            await File.WriteAllTextAsync(file, $"put txn:a 6\n{word}\nput txn:b 7\n");
            (exitCode, _, error) = await RunAsync("txn", "run", file);
            Assert.Equal(2, exitCode);
            Assert.Contains(word, error, StringComparison.Ordinal);
        }

        await File.WriteAllTextAsync(file, "put txn:a 6\nset txn:b 7\n");
        (exitCode, _, error) = await RunAsync("txn", "run", file);
        Assert.Equal(2, exitCode);
        Assert.Contains("\"set txn:b 7\" is not a valid operation", error, StringComparison.Ordinal);
        Assert.Contains("scan [START [END]]\n", error, StringComparison.Ordinal);
        Assert.Equal("txn:a\t2\ntxn:b\t3\n", (await RunAsync("txn", "scan", "txn:", "txn;")).Output);
        Assert.Equal(0, (await RunAsync("txn", "delete", "txn:a")).ExitCode);
        Assert.Equal((3, "", "tkv: no such key: txn:a\n"), await RunAsync("txn", "get", "txn:a"));
    }

    [Fact]
    public async Task Serializable_transaction_fails_if_a_tuple_appears_in_a_range_that_it_has_scanned()
    {
        await RunAsync("txn", "put", "--tuples", """("seat", 9)""", "ada");
        await using var shell = new TkvProcess($"txn shell --tuples --endpoint {cluster.Endpoint}");
        await shell.TypeAsync("begin\n" + """scan ("seat") ("seat")\xFF""");
        await shell.PrintsAsync("(\"seat\", 9)\tada");
        await RunAsync("txn", "put", "--tuples", """("seat", 10)""", "grace");
        Assert.Contains("add --tuples", (await RunAsync("txn", "get", """("seat", 10)""")).Error);
        await shell.TypeAsync("""put ("seats", ("a )", 2)) 1""" + "\ncommit");
        Assert.Equal(1, await shell.ExitAsync());
        Assert.Contains("""wrote key ("seat", 10), in the range from ("seat") to""", shell.Output);
    }

    [Theory]
    [InlineData("exit")]
    [InlineData("quit")]
    public async Task Shell_ends_on_exit_and_quit(string word)
    {
        await using var shell = new TkvProcess($"txn shell --endpoint {cluster.Endpoint}");
        await shell.TypeAsync($"put shell 1\n{word}\nput shell 2");
        Assert.Equal(0, await shell.ExitAsync());
        Assert.Equal((0, "1\n", ""), await RunAsync("txn", "get", "shell"));
    }

    /// <summary>
    /// With piped input, no user can react to an error. The remaining commands would run without the failed one, and
    /// could commit half of a transaction.
    /// </summary>
    [Theory]
    [InlineData("put piped:a 1\nbegin\nput piped:b 1\ninsert piped:a 2\ncommit\nput piped:c 1", 1)]
    [InlineData("put piped:a 1\nbegin\nput piped:b 1\nputt piped:b 2\ncommit", 2)]
    [InlineData("put piped:a 1\nbegin\nput piped:b 1", 1)]
    public async Task Shell_with_piped_input_stops_at_the_first_failed_operation(string lines, int exitCode)
    {
        await using var shell = new TkvProcess($"txn shell --endpoint {cluster.Endpoint}");
        await shell.TypeAsync(lines + "\nexit");
        Assert.Equal(exitCode, await shell.ExitAsync());
        Assert.Equal("piped:a\t1\n", (await RunAsync("txn", "scan", "piped:", "piped;")).Output);
    }

    [Theory]
    [InlineData("begin\nput forgotten 1", 1)]
    [InlineData("begin pessimistic\nput forgotten 1", 1)]
    [InlineData("begin\nget forgotten", 0)]
    [InlineData("begin\nput forgotten 1\nrollback", 0)]
    public async Task Script_without_a_commit_fails_and_reports_that_nothing_was_written(string lines, int exitCode)
    {
        await using var shell = new TkvProcess($"txn shell --endpoint {cluster.Endpoint}");
        await shell.TypeAsync(lines);
        shell.EndInput();
        Assert.Equal(exitCode, await shell.ExitAsync());
        Assert.True(
            exitCode == 1 == shell.Output.Contains("not committed: it was rolled back", StringComparison.Ordinal),
            shell.Output
        );
        Assert.Equal(3, (await RunAsync("txn", "get", "forgotten")).ExitCode);
    }

    [Theory]
    [InlineData("shell", "begin pessimistic")]
    [InlineData("run -", "")]
    public async Task Command_that_waits_for_input_can_be_interrupted(string command, string first)
    {
        await using var reading = new TkvProcess($"txn {command} --endpoint {cluster.Endpoint}");
        await reading.TypeAsync($"{first}\nlock interrupted");
        await reading.PrintsAsync("interrupted is absent");
        Assert.Equal(1, await reading.TerminateAsync());
    }

    [Fact]
    public async Task Transaction_with_a_failed_operation_is_not_committed()
    {
        await using var tikv = await TikvClient.ConnectAsync(cluster.Endpoint);
        var client = tikv.Transactions;
        var output = new StringWriter();
        await using var session = new TxnSession(
            client,
            new Output(output, output, json: false),
            Encoding.UTF8.GetBytes,
            prefix => KeyRange.Prefix(prefix),
            Encoding.UTF8.GetString
        );
        foreach (var line in new[] { "put part:a 1", "begin pessimistic", "put part:b 1" })
            await DoAsync(line);
        await Assert.ThrowsAsync<KeyExistsException>(() => DoAsync("insert part:a 2"));
        foreach (var line in new[] { "put part:c 1", "commit" })
            await Assert.ThrowsAsync<CommandException>(() => DoAsync(line));
        await DoAsync("put part:d 1");
        await DoAsync("scan part: part;");
        Assert.Equal("part:a\t1\npart:d\t1\n", output.ToString());

        Task DoAsync(string line) => session.ExecuteAsync(TxnSession.Split(line), default);
    }

    [Theory]
    [InlineData("""put  "a b" 'c "d"' """, "put", "a b", "c \"d\"")]
    [InlineData("""put user:1 {"name":"Ada"}""", "put", "user:1", """{"name":"Ada"}""")]
    [InlineData("put it's ''", "put", "it's", "")]
    [InlineData(" ")]
    public void Only_quotes_around_a_whole_word_are_removed(string line, params string[] words) =>
        Assert.Equal(words, TxnSession.Split(line));

    [Theory]
    [InlineData("put a \"b c")]
    [InlineData("put 'a'b c")]
    public void Unclosed_quote_is_refused(string line) =>
        Assert.Equal(ExitCode.BadUsage, Assert.Throws<CommandException>(() => TxnSession.Split(line)).ExitCode);

    [Fact]
    public async Task Scans_have_bounds_limits_and_directions()
    {
        foreach (var i in Enumerable.Range(1, 5))
            await RunAsync("raw", "put", $"scan:{i}", $"v{i}");
        Assert.Equal("scan:2\tv2\nscan:3\tv3\n", (await RunAsync("raw", "scan", "scan:2", "scan:4")).Output);
        Assert.Equal(
            "scan:5\nscan:4\n",
            (await RunAsync("raw", "scan", "scan:", "scan;", "--reverse", "--limit", "2", "--keys-only")).Output
        );
        var lines = (await RunAsync("raw", "scan", "scan:", "scan;", "--json")).Output.TrimEnd('\n').Split('\n');
        Assert.Equal(
            ["v1", "v2", "v3", "v4", "v5"],
            lines.Select(l => JsonDocument.Parse(l).RootElement.GetProperty("value").GetString())
        );
        Assert.Equal(0, (await RunAsync("raw", "delete-range", "scan:1", "scan:5")).ExitCode);
        Assert.Equal("scan:5\tv5\n", (await RunAsync("raw", "scan", "scan:", "scan;")).Output);
    }

    [Fact]
    public async Task Transactional_scans_have_limits_and_directions()
    {
        foreach (var i in Enumerable.Range(1, 4))
            await RunAsync("txn", "put", $"txnscan:{i}", $"v{i}");
        Assert.Equal(
            "txnscan:1\tv1\ntxnscan:2\tv2\n",
            (await RunAsync("txn", "scan", "txnscan:", "txnscan;", "--limit", "2")).Output
        );
        Assert.Equal(
            "txnscan:4\ntxnscan:3\n",
            (await RunAsync("txn", "scan", "txnscan:", "txnscan;", "--reverse", "--limit", "2", "--keys-only")).Output
        );
        Assert.Equal(
            """{"key":"txnscan:1"}""" + "\n",
            (await RunAsync("txn", "scan", "txnscan:", "txnscan;", "--limit", "1", "--keys-only", "--json")).Output
        );
    }

    [Theory]
    [InlineData("raw", "put", "from:file")]
    [InlineData("raw", "cas", "from:file", "--absent")]
    [InlineData("txn", "put", "from:file")]
    public async Task Value_can_be_read_from_a_file_byte_for_byte(params string[] command)
    {
        using var directory = new TemporaryDirectory();
        var file = directory.File("value");
        await File.WriteAllBytesAsync(file, [.. "a\\b\n"u8, 0, 0xFF]);
        await RunAsync(command[0], "delete", "from:file");
        Assert.Equal((0, "", ""), await RunAsync([.. command, "--file", file]));
        Assert.Equal((0, @"a\\b\x0A\x00\xFF" + "\n", ""), await RunAsync(command[0], "get", "from:file"));
    }

    [Fact]
    public async Task Value_can_be_read_from_standard_input()
    {
        await using var put = new TkvProcess($"raw put from:input --file - --endpoint {cluster.Endpoint}");
        await put.TypeAsync("two\nlines");
        put.EndInput();
        Assert.Equal(0, await put.ExitAsync());
        Assert.Equal((0, @"two\x0Alines\x0A" + "\n", ""), await RunAsync("raw", "get", "from:input"));
    }

    [Fact]
    public async Task Compare_and_swap_reports_the_current_value()
    {
        Assert.Equal(0, (await RunAsync("raw", "cas", "lock", "--absent", "--value", "me")).ExitCode);
        Assert.Equal(
            (3, "", "tkv: not swapped: the value is me\n"),
            await RunAsync("raw", "cas", "lock", "--absent", "--value", "you")
        );
        Assert.Equal(0, (await RunAsync("raw", "cas", "lock", "--expect", "me", "--value", "you")).ExitCode);
        Assert.Equal(
            """{"swapped":false,"previous":"you"}""" + "\n",
            (await RunAsync("raw", "cas", "lock", "--expect", "me", "--value", "x", "--json")).Output
        );
    }

    /// <summary>Like TiKV, a write replaces the TTL with its own, or with none.</summary>
    [Fact]
    public async Task Compare_and_swap_replaces_the_time_to_live()
    {
        Assert.Equal(0, (await RunAsync("raw", "cas", "lease", "--absent", "--value", "me", "--ttl", "3600")).ExitCode);
        Assert.InRange(int.Parse((await RunAsync("raw", "ttl", "lease")).Output), 3_400, 3_600);
        Assert.Equal(0, (await RunAsync("raw", "cas", "lease", "--expect", "me", "--value", "you")).ExitCode);
        Assert.Equal("none\n", (await RunAsync("raw", "ttl", "lease")).Output);
    }

    [Fact]
    public async Task A_key_may_have_a_time_to_live()
    {
        await RunAsync("raw", "put", "session", "open", "--ttl", "3600");
        Assert.InRange(int.Parse((await RunAsync("raw", "ttl", "session")).Output), 3500, 3600);
        await RunAsync("raw", "put", "for-ever", "x");
        Assert.Equal("none\n", (await RunAsync("raw", "ttl", "for-ever")).Output);
        Assert.Equal(3, (await RunAsync("raw", "ttl", "absent")).ExitCode);
    }

    [Theory]
    [InlineData("expires:", "expires;")]
    [InlineData("expires:", "expires;", "--format=jsonl")]
    [InlineData("657870697265733a", "657870697265733b", "--hex")]
    public async Task An_exported_key_is_imported_with_its_time_to_live(
        string start,
        string end,
        params string[] notation
    )
    {
        await RunAsync("raw", "put", "expires:never", "a");
        await RunAsync("raw", "put", "expires:session", "b", "--ttl", "3600");
        var (exitCode, exported, _) = await RunAsync(["raw", "export", start, end, .. notation]);
        Assert.Equal(0, exitCode);
        await RunAsync("raw", "delete-range", "expires:", "expires;");
        using var directory = new TemporaryDirectory();
        var file = directory.File("sessions.tsv");
        await File.WriteAllTextAsync(file, exported);
        Assert.Equal(0, (await RunAsync(["raw", "import", file, .. notation])).ExitCode);
        Assert.Equal("none\n", (await RunAsync("raw", "ttl", "expires:never")).Output);
        Assert.InRange(int.Parse((await RunAsync("raw", "ttl", "expires:session")).Output), 3_400, 3_600);
    }

    [Fact]
    public async Task Imported_data_is_exported_byte_for_byte_in_key_order()
    {
        var lines = Enumerable.Range(0, 3_000).Select(i => $"import:{i * 7_919 % 3_000:D5}\tvalue {i} ü\n").ToArray();
        using var directory = new TemporaryDirectory();
        var file = directory.File("data.tsv");
        await File.WriteAllTextAsync(file, string.Concat(lines));
        var (imported, nothing, messages) = await RunAsync("raw", "import", file);
        Assert.Equal((0, ""), (imported, nothing));
        // If the import takes long, its progress comes first.
        Assert.EndsWith("imported 3000 keys\n", messages);
        await RunAsync("ctl", "region", "split", "import:01000");
        var (exitCode, output, _) = await RunAsync("raw", "export", "import:", "import;");
        Assert.Equal(0, exitCode);
        Assert.Equal(
            $"# tkv export: escaped\n{string.Concat(lines.Order(StringComparer.Ordinal))}# tkv export: end\n",
            output
        );
        var checksum = (await RunAsync("raw", "checksum", "import:", "import;")).Output;
        Assert.Contains("keys 3000", checksum, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Files_can_be_hexadecimal()
    {
        using var directory = new TemporaryDirectory();
        var file = directory.File("pairs.tsv");
        await File.WriteAllTextAsync(file, "6865783a61\t0aff\n6865783a62\t\n");
        Assert.Equal(0, (await RunAsync("raw", "import", file, "--hex")).ExitCode);
        Assert.Equal((0, @"\x0A\xFF" + "\n", ""), await RunAsync("raw", "get", "hex:a"));
        Assert.Equal(
            $"# tkv export: hex\n{await File.ReadAllTextAsync(file)}# tkv export: end\n",
            (await RunAsync("raw", "export", "--hex", "6865783a", "6865783b")).Output
        );
    }

    [Fact]
    public async Task Region_split_accepts_several_keys_and_repeated_ones()
    {
        Assert.Contains("other-split", await SplitAsync());
        // The second time, there is nothing left to split.
        Assert.Equal(["other-split", "twice-split"], await SplitAsync());

        async Task<List<string?>> SplitAsync() =>
            (await JsonAsync("ctl", "region", "split", "twice-split", "twice-split", "other-split")).ConvertAll(
                region => region.GetProperty("start").GetString()
            );
    }

    [Fact]
    public async Task Regions_are_listed_shown_and_split()
    {
        var before = (await JsonAsync("ctl", "region", "list")).Count;
        var right = (await JsonAsync("ctl", "region", "split", "zebra"))[^1];
        Assert.Equal("zebra", right.GetProperty("start").GetString());
        await RunAsync("raw", "put", "zebra", "stripes");
        Assert.Equal("stripes\n", (await RunAsync("raw", "get", "zebra")).Output);
        Assert.Equal(before + 1, (await JsonAsync("ctl", "region", "list")).Count);
        var shown = await RunAsync("ctl", "region", "show", right.GetProperty("id").GetUInt64().ToString());
        Assert.Contains("zebra", shown.Output, StringComparison.Ordinal);
        Assert.Equal(3, (await RunAsync("ctl", "region", "show", "999999")).ExitCode);
    }

    [Fact]
    public async Task Leader_moves_to_the_store_that_the_administrator_names()
    {
        var region = (await JsonAsync("ctl", "region", "list")).First(r => r.TryGetProperty("leaderStore", out _));
        var id = region.GetProperty("id").ToString();
        var other = region
            .GetProperty("peers")
            .EnumerateArray()
            .Select(p => p.GetProperty("store").GetUInt64())
            .First(store => store != region.GetProperty("leaderStore").GetUInt64())
            .ToString(CultureInfo.InvariantCulture);
        // Otherwise PD would move the leader back to balance the stores.
        Assert.Equal(0, (await RunAsync("ctl", "scheduler", "pause", "balance-leader", "600")).ExitCode);
        Assert.Equal(0, (await RunAsync("ctl", "region", "transfer-leader", id, other)).ExitCode);
        await Eventually.TrueAsync(
            async () =>
                (await JsonAsync("ctl", "region", "show", id))[0].GetProperty("leaderStore").ToString() == other,
            "the region has another leader"
        );
        var done = (await JsonAsync("ctl", "operator", "list", "--region", id))[0];
        Assert.Equal("admin", done.GetProperty("kind").GetString());
        using var http = new HttpClient();
        await Eventually.TrueAsync(
            async () =>
                (await http.GetStringAsync($"{cluster.Management}/metrics")).Contains(
                    "type=\"admin\"",
                    StringComparison.Ordinal
                ),
            "the metrics count the operator"
        );
        Assert.Contains(
            "balance-leader",
            (await JsonAsync("ctl", "region", "why", id))[0]
                .GetProperty("findings")
                .EnumerateArray()
                .Select(f => f.GetProperty("kind").GetString())
        );
        Assert.Equal(0, (await RunAsync("ctl", "scheduler", "resume", "balance-leader")).ExitCode);

        Assert.Contains(
            "store 999999",
            (await RunAsync("ctl", "region", "transfer-leader", id, "999999")).Error,
            StringComparison.Ordinal
        );
        Assert.Equal((3, "", "tkv: no such region: 999999\n"), await RunAsync("ctl", "region", "why", "999999"));
        // Other tests have split regions and changed rules, and PD may still be adding replicas.
        await Eventually.TrueAsync(
            async () => (await RunAsync("ctl", "region", "check")).ExitCode == 0,
            "PD has nothing left to repair"
        );
    }

    [Fact]
    public async Task Placement_rule_changes_the_replicas_of_a_key_range()
    {
        Assert.Equal(
            (0, "", ""),
            await RunAsync("ctl", "placement", "set", "few", "--start", "place:", "--end", "place;", "--count", "1")
        );
        await Eventually.TrueAsync(async () => await ReplicasAsync() == 1, "the range has a region with one replica");
        Assert.Contains(
            "By placement rule few: 1 voter",
            (await RunAsync("ctl", "region", "why", (await RegionAsync())!.Value.GetProperty("id").ToString())).Output
        );
        var rules = await JsonAsync("ctl", "placement", "show");
        Assert.Equal(["default", "few"], rules.Select(r => r.GetProperty("id").GetString()));
        Assert.Equal(
            ("place:", "place;"),
            (rules[1].GetProperty("start").GetString(), rules[1].GetProperty("end").GetString())
        );
        Assert.Equal(1, rules[1].GetProperty("count").GetInt32());
        Assert.Contains("few", (await RunAsync("ctl", "placement", "show")).Output);
        using var http = new HttpClient();
        using var page = JsonDocument.Parse(
            await http.GetStringAsync(new Uri($"http://{cluster.Endpoint.Split(',')[0]}/pd/api/v1/config/rules"))
        );
        Assert.Equal(
            ["default", "few"],
            page.RootElement.EnumerateArray().Select(r => r.GetProperty("id").GetString())
        );
        // The regions of this cluster begin at encoded keys, so 61 can't be the start of a rule.
        using var plain = new StringContent(
            """{"group_id":"pd","id":"plain","start_key":"61","role":"voter","count":3}""",
            Encoding.UTF8,
            "application/json"
        );
        using var refusal = await http.PostAsync(new Uri($"http://{cluster.Endpoint}/pd/api/v1/config/rule"), plain);
        Assert.Contains("key 61 must be encoded", await refusal.Content.ReadAsStringAsync());
        Assert.Equal((0, "", ""), await RunAsync("ctl", "placement", "remove", "few"));
        await Eventually.TrueAsync(async () => await ReplicasAsync() == 3, "the range has three replicas again");

        var (exitCode, _, error) = await RunAsync(
            "ctl",
            "placement",
            "set",
            "fast",
            "--in",
            "disk=ssd,nvme",
            "--not-exists",
            "slow"
        );
        Assert.Equal(1, exitCode);
        Assert.Contains("3 voters on stores with disk=ssd|nvme and no label slow, but there is no such store", error);
        Assert.Equal(2, (await RunAsync("ctl", "placement", "set", "fast", "--in", "disk")).ExitCode);
        Assert.Equal(2, (await RunAsync("ctl", "placement", "set", "fast", "--count", "-1")).ExitCode);
        Assert.Contains("at least 1 voter", (await RunAsync("ctl", "placement", "set", "fast", "--count", "0")).Error);

        async Task<JsonElement?> RegionAsync()
        {
            var found = (await JsonAsync("ctl", "region", "list"))
                .Where(r => r.GetProperty("start").GetString() == "place:")
                .ToList();
            return found.Count == 1 ? found[0] : null;
        }

        async Task<int?> ReplicasAsync() => (await RegionAsync())?.GetProperty("peers").GetArrayLength();
    }

    [Fact]
    public async Task Region_merges_into_its_neighbour_and_its_keys_stay()
    {
        var split = (await JsonAsync("ctl", "region", "split", "merged-away"))
            .Select(r => r.GetProperty("id").ToString())
            .ToList();
        Assert.Equal(0, (await RunAsync("raw", "put", "merged-away", "still there")).ExitCode);
        // PD refuses until the leader of the new region has reported.
        await Eventually.TrueAsync(
            async () => (await RunAsync("ctl", "region", "merge", split[^1], split[^2])).ExitCode == 0,
            "PD begins the merge"
        );
        await Eventually.TrueAsync(
            async () => (await RunAsync("ctl", "region", "show", split[^1])).ExitCode == 3,
            "the region is gone"
        );
        Assert.Equal("still there\n", (await RunAsync("raw", "get", "merged-away")).Output);
        Assert.Contains(
            "no such region",
            (await RunAsync("ctl", "region", "show", split[^1])).Error,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task Setting_of_PD_changes_immediately_and_an_invalid_one_is_refused()
    {
        Assert.Equal(0, (await RunAsync("ctl", "config", "set", "region-schedule-limit", "7")).ExitCode);
        Assert.Equal(
            "7",
            (await JsonAsync("ctl", "config", "show"))[0].GetProperty("region-schedule-limit").GetString()
        );
        Assert.Equal(0, (await RunAsync("ctl", "config", "set", "tikv.pd.region-schedule-limit")).ExitCode);
        Assert.Contains("restart each node", (await RunAsync("ctl", "config", "set", "tikv.gc.life-time", "1h")).Error);
        Assert.NotEqual(
            "7",
            (await JsonAsync("ctl", "config", "show"))[0].GetProperty("region-schedule-limit").GetString()
        );
        Assert.Contains(
            "region-schedule-limit",
            (await RunAsync("ctl", "config", "set", "nonsense", "7")).Error,
            StringComparison.Ordinal
        );
        Assert.Equal(1, (await RunAsync("ctl", "config", "set", "region-schedule-limit", "many")).ExitCode);
    }

    /// <summary>Runs a command with --json and returns its documents.</summary>
    private async Task<List<JsonElement>> JsonAsync(params string[] command)
    {
        var (exitCode, output, error) = await RunAsync([.. command, "--json"]);
        Assert.Equal((0, ""), (exitCode, error));
        return
        [
            .. output
                .Split('\n', StringSplitOptions.RemoveEmptyEntries)
                .Select(line => JsonDocument.Parse(line).RootElement),
        ];
    }

    [Fact]
    public async Task Stores_are_listed_and_shown_and_cannot_be_removed_below_the_number_of_replicas()
    {
        var listed = await JsonAsync("ctl", "store", "list");
        Assert.Equal(["up", "up", "up"], listed.Select(s => s.GetProperty("state").GetString()));
        var last = listed[^1];
        var id = last.GetProperty("id").GetUInt64().ToString();
        var table = (await RunAsync("ctl", "store", "list")).Output;
        Assert.Contains(last.GetProperty("address").GetString()!, table, StringComparison.Ordinal);

        Assert.Equal((3, "", "tkv: no such store: 999999\n"), await RunAsync("ctl", "store", "show", "999999"));
        Assert.Equal((3, "", "tkv: no such store: 999999\n"), await RunAsync("ctl", "store", "remove", "999999"));
        var forced = await RunAsync("ctl", "store", "remove", id, "--force");
        Assert.Equal(1, forced.ExitCode);
        Assert.Contains("is alive", forced.Error, StringComparison.Ordinal);

        var recovery = await RunAsync("ctl", "unsafe", "recover", id, "--yes");
        Assert.Equal(1, recovery.ExitCode);
        Assert.Contains($"store {id} may be alive", recovery.Error, StringComparison.Ordinal);

        var impossible = await RunAsync("ctl", "store", "remove", id);
        Assert.Equal(1, impossible.ExitCode);
        Assert.Contains(
            "3 replicas need as many stores, and only 2 would be left. Add one first",
            impossible.Error,
            StringComparison.Ordinal
        );
        Assert.Equal(0, (await RunAsync("ctl", "store", "cancel-remove", id)).ExitCode);
        var shown = (await RunAsync("ctl", "store", "show", id)).Output;
        Assert.Contains("up", shown, StringComparison.Ordinal);
        Assert.Contains("clients   127.0.0.1:", shown, StringComparison.Ordinal);
        Assert.Contains(last.GetProperty("clientAddress").GetString()!, shown, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Store_shows_the_weights_limit_and_labels_that_were_set()
    {
        var id = (await StoreIdsAsync())[0];
        Assert.Equal(("1", "1", "1000", "{}"), await ShownAsync());
        await SucceedsAsync("ctl", "store", "weight", id, "2", "0.5");
        await SucceedsAsync("ctl", "store", "limit", id, "40");
        await SucceedsAsync("ctl", "store", "label", id, "rack=r1", "zone=eu-1");

        await FailsAsync(2, "REGIONS heavy: must be a number, at least 0", "ctl", "store", "weight", id, "3", "heavy");
        await FailsAsync(1, "it must be a positive number", "ctl", "store", "limit", id, "0");
        await FailsAsync(2, "a label has the form KEY=VALUE", "ctl", "store", "label", id, "zone");
        await FailsAsync(3, "no such store: 999999", "ctl", "store", "weight", "999999", "1", "1");
        await FailsAsync(3, "no such store: 999999", "ctl", "store", "limit", "999999", "1");
        await FailsAsync(3, "no such store: 0", "ctl", "store", "label", "0", "zone=eu-1");
        Assert.Equal(("2", "0.5", "40", """{"rack":"r1","zone":"eu-1"}"""), await ShownAsync());
        Assert.Contains(
            "weights   2 for leaders, 0.5 for regions\nlimit     40 new replicas per minute\n",
            (await RunAsync("ctl", "store", "show", id)).Output
        );

        await SucceedsAsync("ctl", "store", "weight", id, "1", "1");
        await SucceedsAsync("ctl", "store", "limit", id, "");
        await SucceedsAsync("ctl", "store", "label", id, "rack=", "zone=");
        Assert.Equal(("1", "1", "1000", "{}"), await ShownAsync());

        async Task<(string, string, string, string)> ShownAsync()
        {
            var store = (await JsonAsync("ctl", "store", "show", id))[0];
            return (Field("leaderWeight"), Field("regionWeight"), Field("limit"), Field("labels"));

            string Field(string name) => store.GetProperty(name).GetRawText();
        }
    }

    [Fact]
    public async Task Schedulers_are_added_listed_and_removed()
    {
        var store = (await StoreIdsAsync())[^1];
        var before = await NamesAsync();
        Assert.Contains("balance-leader", before);
        await SucceedsAsync("ctl", "scheduler", "add", "evict-leader", "--store", store);
        Assert.Matches($"evict-leader of store {store} +running", (await RunAsync("ctl", "scheduler", "list")).Output);
        await SucceedsAsync("ctl", "scheduler", "remove", "evict-leader", "--store", store);

        await SucceedsAsync("ctl", "scheduler", "add", "scatter-range", "--start", "spread:", "--end", "spread;");
        var range = (await JsonAsync("ctl", "scheduler", "list")).Single(s =>
            s.GetProperty("name").GetString() == "scatter-range"
        );
        var start = range.GetProperty("start").GetString()!;
        var end = range.GetProperty("end").GetString()!;
        Assert.Equal(("spread:", "spread;"), (start, end));
        Assert.Contains("scatter-range from spread: to spread;", (await RunAsync("ctl", "scheduler", "list")).Output);
        await SucceedsAsync("ctl", "scheduler", "remove", "scatter-range", "--start", start, "--end", end);

        await FailsAsync(1, "there is no scheduler nonsense: use ", "ctl", "scheduler", "add", "nonsense");
        await FailsAsync(1, "evict-leader needs a store", "ctl", "scheduler", "add", "evict-leader");
        await FailsAsync(1, "there is no store 999999", "ctl", "scheduler", "add", "evict-leader", "--store", "999999");
        await FailsAsync(
            1,
            "evict-leader was not added",
            "ctl",
            "scheduler",
            "remove",
            "evict-leader",
            "--store",
            store
        );
        Assert.Equal(before, await NamesAsync());

        async Task<List<string?>> NamesAsync() =>
            [.. (await JsonAsync("ctl", "scheduler", "list")).Select(s => s.GetProperty("name").GetString())];
    }

    [Fact]
    public async Task Operators_are_added_and_cancelled()
    {
        var id = (await JsonAsync("ctl", "region", "split", "operated"))[^1].GetProperty("id").ToString();
        var stores = await StoreIdsAsync();
        await Eventually.TrueAsync(
            async () => (await RunAsync("ctl", "region", "scatter", id)).ExitCode == 0,
            "PD scatters the new region"
        );
        Assert.Contains(await JsonAsync("ctl", "operator", "list", "--region", id), o =>
            o.GetProperty("reason").GetString() == "regions are scattered"
        );
        var begun = (await JsonAsync("ctl", "region", "scatter", id)).Single();
        Assert.Equal((id, 3), (begun.GetProperty("region").ToString(), begun.GetProperty("stores").GetArrayLength()));

        // A transfer takes less time than a command needs to connect, so a connected client keeps one running.
        await using var tikv = await TikvClient.ConnectAsync(cluster.Endpoint);
        var cancelling = Eventually.TrueAsync(
            async () =>
                (await RunAsync("ctl", "operator", "cancel", id, "--json")).Output.Contains(
                    "\"status\":\"cancel\"",
                    StringComparison.Ordinal
                ),
            "an operator is cancelled"
        );
        for (var round = 0; !cancelling.IsCompleted; round++)
        {
            var store = ulong.Parse(stores[round % stores.Count], CultureInfo.InvariantCulture);
            // PD refuses a store whose replica is behind.
            await Record.ExceptionAsync(() =>
                tikv.Admin.Scheduling.TransferLeaderAsync(ulong.Parse(id, CultureInfo.InvariantCulture), store)
            );
        }

        await cancelling;
        Assert.Contains(
            "an administrator has cancelled it",
            (await RunAsync("ctl", "operator", "list", "--region", id)).Output
        );

        await FailsAsync(1, "region 999999 not found", "ctl", "region", "scatter", "999999");
        await FailsAsync(1, "region 999999 not found", "ctl", "region", "transfer-leader", "999999", stores[0]);
        await FailsAsync(
            1,
            $"already has a peer on store {stores[1]}",
            "ctl",
            "region",
            "transfer-peer",
            id,
            stores[0],
            stores[1]
        );
        await FailsAsync(1, "store 999999 is not up", "ctl", "region", "transfer-peer", id, stores[0], "999999");
        await FailsAsync(1, "region 999999, which doesn't exist", "ctl", "region", "merge", id, "999999");
        await FailsAsync(1, "region 999999 has no running operator", "ctl", "operator", "cancel", "999999");
    }

    [Fact]
    public async Task Playground_uses_a_setting_from_its_command_line() =>
        Assert.Equal(
            "63",
            (await JsonAsync("ctl", "config", "show"))[0].GetProperty("replica-schedule-limit").GetString()
        );

    private async Task<List<string>> StoreIdsAsync()
    {
        await using var tikv = await TikvClient.ConnectAsync(cluster.Endpoint);
        return [.. (await tikv.Admin.Stores.ListAsync()).Select(s => s.Id.ToString(CultureInfo.InvariantCulture))];
    }

    private async Task SucceedsAsync(params string[] command) => Assert.Equal((0, "", ""), await RunAsync(command));

    private async Task FailsAsync(int exitCode, string reason, params string[] command)
    {
        var result = await RunAsync(command);
        Assert.Contains(reason, result.Error, StringComparison.Ordinal);
        Assert.Equal(exitCode, result.ExitCode);
    }

    [Theory]
    [InlineData("a", "read", "update")]
    [InlineData("D", "read", "insert")]
    [InlineData("e", "scan", "insert")]
    [InlineData("f", "read", "modify")]
    public async Task Ycsb_reports_each_kind_of_operation_and_writes_a_histogram(string workload, params string[] kinds)
    {
        var file = Path.GetTempFileName();
        var (exitCode, output, _) = await RunAsync(
            "bench",
            "ycsb",
            workload,
            "--rate",
            "200",
            "--seconds",
            "1",
            "--warmup",
            "0",
            "--keys",
            "200",
            "--histogram",
            file,
            "--json"
        );
        var histogram = await File.ReadAllTextAsync(file);
        File.Delete(file);

        Assert.Equal(0, exitCode);
        var report = JsonDocument.Parse(output).RootElement;
        var counts = report.GetProperty("kinds").EnumerateObject().ToList();
        Assert.Equal(kinds, counts.Select(k => k.Name));
        Assert.Equal(
            200 - report.GetProperty("unsent").GetInt64(),
            counts.Sum(k => k.Value.GetProperty("operations").GetInt64())
        );
        Assert.Contains("Percentile", histogram, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_short_benchmark_reports_throughput_syncs_and_acknowledged_writes()
    {
        var (exitCode, output, _) = await RunAsync(
            "bench",
            "put",
            "--clients",
            "16",
            "--seconds",
            "1",
            "--warmup",
            "0",
            "--keys",
            "1000",
            "--json"
        );
        Assert.Equal(0, exitCode);
        var report = JsonDocument.Parse(output).RootElement;
        var servers = report.GetProperty("servers");
        Assert.InRange(report.GetProperty("operations").GetInt64(), 1, long.MaxValue);
        Assert.InRange(
            servers.GetProperty("acknowledgedWrites").GetInt64(),
            report.GetProperty("operations").GetInt64(),
            long.MaxValue
        );
        Assert.InRange(servers.GetProperty("journalSyncs").GetInt64(), 1, long.MaxValue);
        Assert.Equal(
            0,
            (
                await RunAsync("bench", "get", "--clients", "4", "--seconds", "1", "--warmup", "0", "--keys", "1000")
            ).ExitCode
        );
    }

    [Theory]
    [InlineData("--increment")]
    [InlineData("--increment", "--pessimistic")]
    public async Task Concurrent_increments_of_one_key_are_not_lost(params string[] mode)
    {
        var (exitCode, output, _) = await RunAsync([
            "bench",
            "txn",
            "--clients",
            "16",
            "--seconds",
            "1",
            "--warmup",
            "0",
            "--keys",
            "1",
            "--json",
            .. mode,
        ]);
        Assert.Equal(0, exitCode);
        var increments = JsonDocument.Parse(output).RootElement.GetProperty("increments");
        Assert.InRange(
            increments.GetProperty("acknowledged").GetInt64(),
            1,
            increments.GetProperty("found").GetInt64()
        );
    }

    [Theory]
    [InlineData("txn", "--writes", "2", "--apart")]
    [InlineData("get", "--snapshot")]
    public async Task Transactional_benchmarks_end_without_errors(params string[] load)
    {
        var (exitCode, output, _) = await RunAsync([
            "bench",
            .. load,
            "--clients",
            "2",
            "--seconds",
            "1",
            "--warmup",
            "0",
            "--keys",
            "1000",
        ]);
        Assert.Equal(0, exitCode);
        Assert.Contains("errors       none", output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Scan_benchmark_reports_the_scanned_keys()
    {
        var (exitCode, output, _) = await RunAsync(
            "bench",
            "scan",
            "--clients",
            "2",
            "--seconds",
            "1",
            "--warmup",
            "0",
            "--keys",
            "3000"
        );
        Assert.Equal(0, exitCode);
        Assert.Contains("errors       none", output, StringComparison.Ordinal);
        Assert.Contains(": one core does ", output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Timestamps_increase_and_are_explained()
    {
        var last = 0UL;
        for (var i = 0; i < 3; i++)
        {
            var (exitCode, output, _) = await RunAsync("ctl", "tso", "--json");
            Assert.Equal(0, exitCode);
            var taken = JsonDocument.Parse(output).RootElement;
            var timestamp = taken.GetProperty("timestamp").GetUInt64();
            Assert.Equal(
                timestamp,
                ((ulong)taken.GetProperty("physicalMs").GetInt64() << 18) + taken.GetProperty("logical").GetUInt64()
            );
            Assert.True(timestamp > last);
            last = timestamp;
        }

        Assert.Equal(
            (
                0,
                "timestamp  450000000000000000\ntime       2024-05-25 05:09:29.531Z (1716613769531 ms), "
                    + "logical 65536\n",
                ""
            ),
            await RunAsync("ctl", "tso", "450000000000000000")
        );
        var (benchExit, report, _) = await RunAsync(
            "bench",
            "tso",
            "--clients",
            "8",
            "--seconds",
            "1",
            "--warmup",
            "0"
        );
        Assert.Equal(0, benchExit);
        Assert.StartsWith("tso: 8 clients, 1 s after 0 s of warm-up\n", report, StringComparison.Ordinal);
        Assert.Contains("errors       none", report, StringComparison.Ordinal);
    }

    [Fact]
    public async Task GC_safe_point_is_shown_with_its_barriers()
    {
        var none = (await RunAsync("ctl", "gc")).Output;
        Assert.Contains("barriers", none, StringComparison.Ordinal);
        Assert.Contains("none", none, StringComparison.Ordinal);

        await using var tikv = await TikvClient.ConnectAsync(cluster.Endpoint);
        var admin = tikv.Admin;
        var timestamp = await admin.GetTimestampAsync();
        await admin.Gc.SetBarrierAsync("backup", timestamp, TimeSpan.FromHours(1));
        await admin.Gc.SetBarrierAsync("for-ever", timestamp + 1, null);
        await admin.Gc.AdvanceTxnSafePointAsync(timestamp - 1);
        await admin.Gc.AdvanceGcSafePointAsync(timestamp - 2);
        Assert.Equal(timestamp, (await admin.Gc.AdvanceTxnSafePointAsync(timestamp + 1)).NewTxnSafePoint);
        Assert.True(await admin.Gc.DeleteBarrierAsync("client-gc"));

        var (exitCode, output, error) = await RunAsync("ctl", "gc");
        Assert.Equal((0, ""), (exitCode, error));
        // PD's own GC may advance the GC safe point to the transaction safe point at any time.
        Assert.Matches($@"GC safe point +({timestamp - 2}|{timestamp})  20\d\d-", output);
        Assert.Contains(
            "old versions are kept for 10 min; PD moves the safe points every 10 min",
            output,
            StringComparison.Ordinal
        );
        Assert.Matches("held back by +backup\n", output);
        Assert.Matches($@"transactions' safe point +{timestamp}  20\d\d-", output);
        Assert.Matches($@"backup +{timestamp} +20\d\d-\S+ \S+ +(00:5\d:\d\d|01:00:00)", output);
        Assert.Matches($@"for-ever +{timestamp + 1} .*never", output);
        var json = JsonDocument.Parse((await RunAsync("ctl", "gc", "--json")).Output).RootElement;
        Assert.Equal(timestamp, json.GetProperty("txnSafePoint").GetUInt64());
        Assert.InRange(json.GetProperty("gcSafePoint").GetUInt64(), timestamp - 2, timestamp);
        var barriers = json.GetProperty("barriers").EnumerateArray().ToList();
        Assert.Equal(["backup", "for-ever"], barriers.Select(b => b.GetProperty("id").GetString()));
        Assert.InRange(barriers[0].GetProperty("ttlSeconds").GetInt64(), 3_000, 3_600);
        Assert.False(barriers[1].TryGetProperty("ttlSeconds", out _));

        Assert.True(await admin.Gc.DeleteBarrierAsync("backup"));
        Assert.False(await admin.Gc.DeleteBarrierAsync("backup"));
        Assert.True(await admin.Gc.DeleteBarrierAsync("for-ever"));
    }

    [Fact]
    public async Task Locks_are_shown_with_their_transaction()
    {
        await using var tikv = await TikvClient.ConnectAsync(cluster.Endpoint);
        var client = tikv.Transactions;
        await using var transaction = await client.BeginAsync(new TransactionOptions { Pessimistic = true });
        await transaction.LockAsync("lock:a"u8.ToArray());
        await transaction.LockAsync("lock:b"u8.ToArray());
        var (exitCode, output, error) = await RunAsync("ctl", "lock", "--limit", "1000");
        Assert.Equal((0, ""), (exitCode, error));
        Assert.Matches($@"lock:b +pessimistic +{transaction.StartTimestamp} +\d+\.\d s +\d+\.\d s +lock:a", output);
        var held = (await JsonAsync("ctl", "lock", "--limit", "1000")).Single(l =>
            l.GetProperty("key").GetString() == "lock:b"
        );
        Assert.Equal(
            (transaction.StartTimestamp, "lock:a", "pessimistic"),
            (
                held.GetProperty("transaction").GetUInt64(),
                held.GetProperty("primary").GetString(),
                held.GetProperty("kind").GetString()
            )
        );
        Assert.InRange(held.GetProperty("ttlMs").GetInt64(), 1, 60_000);
    }

    [Fact]
    public async Task Versions_of_a_key_are_shown_and_found_by_their_transaction()
    {
        Assert.Equal(
            (3, "", "tkv: no lock and no versions of key versioned\n"),
            await RunAsync("ctl", "mvcc", "get", "versioned")
        );
        foreach (var value in new[] { "first", "second" })
            Assert.Equal(0, (await RunAsync("txn", "put", "versioned", value)).ExitCode);
        var shown = await RunAsync("ctl", "mvcc", "get", "versioned");
        Assert.Matches(
            @"(?s)^ *key +record +start +commit +value *\n.*versioned +Put +\d+ +\d+ +second *\n.*versioned +Put +\d+ +\d+ +first *\n$",
            shown.Output
        );

        var json = JsonDocument.Parse((await RunAsync("ctl", "mvcc", "get", "versioned", "--json")).Output).RootElement;
        var start = json.GetProperty("writes")[0].GetProperty("start").GetUInt64();
        var found = await RunAsync("ctl", "mvcc", "find", start.ToString(CultureInfo.InvariantCulture));
        Assert.Equal((0, shown.Output), (found.ExitCode, found.Output));
        Assert.Equal(3, (await RunAsync("ctl", "mvcc", "find", "1")).ExitCode);
    }

    [Fact]
    public async Task Tables_show_the_longest_keys_and_values_in_full()
    {
        var key = new string('k', 8_000);
        var value = new string('v', 100_000);
        Assert.Equal(0, (await RunAsync("txn", "put", key, value)).ExitCode);
        Assert.Matches($@"\n *{key} +Put +\d+ +\d+ +{value} *\n$", (await RunAsync("ctl", "mvcc", "get", key)).Output);
    }

    [Fact]
    public async Task Keyspaces_are_created_listed_disabled_and_enabled()
    {
        // Other tests have keyspaces in the same cluster.
        var listed = (await RunAsync("ctl", "keyspace", "list", "--json")).Output.TrimEnd('\n').Split('\n');
        Assert.Contains("""{"id":0,"name":"DEFAULT","keys":["raw","transactional"],"state":"enabled"}""", listed);
        var id = $"{listed.Length}";
        var (exitCode, output, error) = await RunAsync("ctl", "keyspace", "create", "shop");
        Assert.Equal((0, ""), (exitCode, error));
        Assert.Matches(
            $@"^ *id +keyspace +keys +state +created *\n *{id} +shop +raw, transactional +enabled +20\d\d-\S+ \S+Z",
            output
        );
        var again = await RunAsync("ctl", "keyspace", "create", "shop");
        Assert.Equal((1, ""), (again.ExitCode, again.Output));
        Assert.EndsWith($"keyspace shop already exists, with id {id}\n", again.Error, StringComparison.Ordinal);
        Assert.Contains(
            "letters",
            (await RunAsync("ctl", "keyspace", "create", "a b")).Error,
            StringComparison.Ordinal
        );
        foreach (var kind in new[] { "raw", "txn" })
        {
            Assert.Equal(0, (await RunAsync(kind, "put", "only-in-shop", kind, "--keyspace", "shop")).ExitCode);
            Assert.Equal((0, kind + "\n", ""), await RunAsync(kind, "get", "only-in-shop", "--keyspace", id));
            Assert.Equal(3, (await RunAsync(kind, "get", "only-in-shop")).ExitCode);
        }

        Assert.Contains(
            "keyspace absent cannot be opened",
            (await RunAsync("raw", "get", "k", "--keyspace", "absent")).Error
        );
        Assert.Contains(
            "disabled",
            (await RunAsync("ctl", "keyspace", "disable", "shop")).Output,
            StringComparison.Ordinal
        );
        Assert.Contains(
            "disabled",
            (await RunAsync("ctl", "keyspace", "show", "shop")).Output,
            StringComparison.Ordinal
        );
        Assert.Contains(
            "enabled",
            (await RunAsync("ctl", "keyspace", "enable", "shop")).Output,
            StringComparison.Ordinal
        );
        Assert.Equal((3, "", "tkv: no such keyspace: absent\n"), await RunAsync("ctl", "keyspace", "show", "absent"));
        Assert.Equal(1, (await RunAsync("ctl", "keyspace", "disable", "DEFAULT")).ExitCode);
        var table = (await RunAsync("ctl", "keyspace", "list")).Output;
        Assert.Contains("DEFAULT", table, StringComparison.Ordinal);
        Assert.Contains("shop", table, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("limit is 8192", "raw", "get", "{9000}")]
    [InlineData("key is empty", "raw", "get", "")]
    [InlineData("TTL of -1 s", "raw", "put", "k", "v", "--ttl", "-1")]
    [InlineData("the limit is 3153600000 s", "raw", "put", "k", "v", "--ttl", "1000000000000")]
    [InlineData("inverted range", "raw", "scan", "b", "a")]
    [InlineData("malformed escape", "raw", "get", @"bad\y")]
    [InlineData("hexadecimal", "raw", "get", "abc", "--hex")]
    [InlineData("--limit 0", "raw", "scan", "--limit", "0")]
    [InlineData("START is empty", "raw", "delete-range", "", "b")]
    [InlineData("END is empty", "raw", "delete-range", "a", "")]
    [InlineData("one of --expect V and --absent", "raw", "cas", "k", "--value", "v")]
    [InlineData("cas needs one of --value and --file FILE", "raw", "cas", "k", "--absent")]
    [InlineData("put needs one of VALUE and --file FILE", "raw", "put", "k")]
    [InlineData("put needs one of VALUE and --file FILE", "txn", "put", "k", "v", "--file", "-")]
    [InlineData("--limit 0", "txn", "scan", "--limit", "0")]
    [InlineData("raw frobnicate", "raw", "frobnicate")]
    [InlineData("ID abc: not a whole number", "ctl", "region", "show", "abc")]
    [InlineData("ID 99999999999999999999: out of range", "ctl", "region", "show", "99999999999999999999")]
    [InlineData("store-3: expected an id, or a node's HOST:PORT", "ctl", "store", "remove", "store-3")]
    [InlineData("--clients abc: not a whole number", "bench", "put", "--clients", "abc")]
    [InlineData("--stores 1.5: not a whole number", "playground", "--stores", "1.5", "--pds", "1")]
    [InlineData("--pds x: not a whole number", "playground", "--pds", "x")]
    [InlineData("--port x: not a whole number", "server", "--port", "x")]
    [InlineData("--value-size x: not a whole number", "bench", "txn", "--increment", "--value-size", "x")]
    [InlineData("TTL of 0 s", "raw", "cas", "k", "--absent", "--value", "v", "--ttl", "0")]
    [InlineData("--ttl 5m: not a whole number", "raw", "put", "k", "v", "--ttl", "5m")]
    [InlineData("--timeout soon: not a number", "raw", "get", "k", "--timeout", "soon")]
    [InlineData("--timeout 1,5: not a number", "raw", "get", "k", "--timeout", "1,5")]
    [InlineData("TIMESTAMP now: not a whole number", "ctl", "tso", "now")]
    [InlineData("year 3084", "ctl", "tso", "9223372036854775808")]
    [InlineData("not a workload of YCSB", "bench", "ycsb", "g")]
    [InlineData("--clients 0", "bench", "put", "--clients", "0")]
    [InlineData("cannot be used together", "playground", "--ephemeral", "--data", "x")]
    [InlineData("--stores must be", "playground", "--stores", "0")]
    [InlineData("v3", "playground", "--api", "v3")]
    [InlineData("--set nonsense: it must be of the form key=value", "playground", "--ephemeral", "--set", "nonsense")]
    public async Task Invalid_arguments_are_named_with_exit_status_2(string expected, params string[] arguments)
    {
        var (exitCode, output, error) = await RunAsync([
            .. arguments.Select(a => a == "{9000}" ? new string('k', 9000) : a),
        ]);
        Assert.Equal(2, exitCode);
        Assert.Equal("", output);
        Assert.Contains(expected.Replace("raw frobnicate", "frobnicate"), error, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("tikv.gc.life-time = soon", "life-time")]
    [InlineData("tikv.region.split-keys = 0", "region.split-keys = 0 is not allowed, it must be positive")]
    [InlineData("tikv { gc { lifetime = 5m } }", "tikv.gc.lifetime is not a setting; tikv.gc has enabled, life-time, ")]
    [InlineData("tikv.garbage = off", "tikv.garbage is not a setting; tikv has access, allow-plaintext, ")]
    public async Task Invalid_setting_is_named(string setting, string expected)
    {
        using var directory = new TemporaryDirectory();
        var file = directory.File("node.conf");
        await File.WriteAllTextAsync(file, setting);
        var offset = $"{Ports.FreeOffset()}";
        foreach (
            var node in (string[][])
                [
                    ["playground", "--ephemeral"],
                    ["server", "--data", directory.File("data")],
                ]
        )
        {
            var (exitCode, _, error) = await RunAsync([.. node, "--config", file, "--port-offset", offset]);
            Assert.Equal(2, exitCode);
            Assert.Contains(expected, error, StringComparison.Ordinal);
            Assert.DoesNotContain("a bug in tkv", error, StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Server_does_not_start_with_a_malformed_host_name()
    {
        using var directory = new TemporaryDirectory();
        var (exitCode, _, error) = await RunAsync(
            "server",
            "--host",
            "localhost:2551",
            "--data",
            directory.File("data")
        );
        Assert.Equal(2, exitCode);
        Assert.Contains(
            "\"localhost:2551\" is neither an IP address nor a valid name",
            error,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task Server_waits_for_an_unknown_host_name_until_it_is_stopped()
    {
        using var directory = new TemporaryDirectory();
        await using var server = new TkvProcess($"server --host nowhere.invalid --data \"{directory.File("data")}\"");
        await Eventually.TrueAsync(
            () =>
                server.Output.Contains(
                    "waiting: this node's name nowhere.invalid does not resolve yet",
                    StringComparison.Ordinal
                ),
            () => server.Output
        );
        Assert.Equal(0, await server.TerminateAsync());
    }

    [Fact]
    public async Task Server_that_its_seeds_list_under_another_name_is_refused_with_a_remedy()
    {
        using var directory = new TemporaryDirectory();
        var (exitCode, _, error) = await RunAsync(
            "server",
            "--data",
            directory.File("data"),
            "--port",
            "2551",
            "--seed",
            "127.1:2551,10.0.0.2:2551"
        );
        Assert.Equal(2, exitCode);
        Assert.Contains(
            "--join 127.1:2551 is this node, which calls itself 127.0.0.1:2551: start it with --host 127.1",
            error,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task Unreachable_endpoint_is_named()
    {
        var (_, error) = await Programs.RunTkvAsync(1, "raw", "get", "k", "--endpoint", "127.0.0.1:1");
        Assert.Contains("127.0.0.1:1", error, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData]
    [InlineData("raw")]
    [InlineData("raw", "put")]
    [InlineData("raw", "import")]
    [InlineData("playground")]
    [InlineData("ctl")]
    [InlineData("ctl", "top")]
    [InlineData("ctl", "diagnose")]
    [InlineData("ctl", "region", "split")]
    [InlineData("ctl", "region", "verify")]
    [InlineData("ctl", "region", "replace-replica")]
    [InlineData("ctl", "store")]
    [InlineData("ctl", "store", "remove")]
    [InlineData("ctl", "unsafe", "recover")]
    [InlineData("ctl", "tso")]
    [InlineData("ctl", "gc")]
    [InlineData("ctl", "lock")]
    [InlineData("ctl", "mvcc")]
    [InlineData("ctl", "mvcc", "get")]
    [InlineData("ctl", "mvcc", "find")]
    [InlineData("ctl", "keyspace")]
    [InlineData("ctl", "keyspace", "create")]
    [InlineData("ctl", "keyspace", "disable")]
    [InlineData("ctl", "flashback")]
    [InlineData("ctl", "import")]
    [InlineData("backup")]
    [InlineData("backup", "create")]
    [InlineData("restore")]
    [InlineData("bench")]
    [InlineData("bench", "tso")]
    [InlineData("completion")]
    public async Task Help_has_an_example(params string[] command)
    {
        var (exitCode, output, _) = await RunAsync([.. command, "--help"]);
        Assert.Equal(0, exitCode);
        Assert.Contains("Example:", output, StringComparison.Ordinal);
    }

    private async Task<(int ExitCode, string Output, string Error)> RunAsync(params string[] arguments)
    {
        string[] all =
            arguments is ["raw" or "txn" or "ctl" or "bench", ..] && !arguments.Contains("--help")
                ? [.. arguments, "--endpoint", cluster.Endpoint]
                : arguments;
        return await Programs.TryTkvAsync(all);
    }
}
