namespace TiKvActors.Host.Tests.Commands;

/// <summary>A user's file goes in, is found, and comes out again.</summary>
[Collection<SharedPlayground>]
public sealed class DataCommandTests(SharedPlayground cluster) : IDisposable
{
    private readonly TemporaryDirectory _directory = new();
    private readonly string _prefix = $"data{Guid.NewGuid():N}:";

    public void Dispose() => _directory.Dispose();

    [Theory]
    [InlineData("raw")]
    [InlineData("txn")]
    public async Task Csv_is_resumed_after_a_bad_line_and_exported_as_json_lines(string kind)
    {
        var file = Write("id,name\n1,old\n2,\"a\nb\"\nbad\n1,new\n");
        string[] import = [kind, "import", file, "--key-field", "id", "--prefix", _prefix];

        var (_, failure) = await cluster.RunAsync(1, import);
        var (counts, warnings) = await cluster.RunAsync(0, [.. import, "--from-line", "6", "--json"]);

        Assert.Contains("up to line 4 are stored (2 in this run); resume with --from-line 5", failure);
        Assert.Equal("""{"keys":1,"duplicates":1}""", counts.Trim());
        Assert.Contains($"\"{_prefix}1\": line 6 replaces line 2", warnings);
        Assert.Equal(
            ["""{"key":"1","value":{"id":"1","name":"new"}}""", """{"key":"2","value":{"id":"2","name":"a\nb"}}"""],
            await LinesAsync(kind, "export", "--format", "jsonl")
        );
    }

    [Fact]
    public async Task Table_can_lack_a_header_and_the_last_fields_of_a_row()
    {
        var options = "--columns a,b,c --delimiter : --key-field b --key-field a --allow-short-rows".Split();
        await LinesAsync(["raw", "import", Write("1:2\n"), .. options]);
        Assert.Equal(["2:1\t" + """{"a":"1","b":"2"}"""], await LinesAsync("raw", "scan"));
    }

    [Theory]
    [InlineData("--format=escaped")]
    [InlineData("--format=jsonl")]
    [InlineData("--hex")]
    public async Task Export_is_imported_exactly_without_options(string option)
    {
        string[] texts = ["", """{"a": "C:\\new"}""", " {}", "{\n}", "{no}", "\"a\"", "1", "\\x41\t\0\uFEFF\uFFFD😀"];
        byte[][] values =
        [
            .. texts.Select(System.Text.Encoding.UTF8.GetBytes),
            [.. "# tkv export: escaped"u8],
            [.. Enumerable.Range(0, 256).Select(i => (byte)i)],
        ];
        var prefix = System.Text.Encoding.UTF8.GetBytes(_prefix);
        foreach (var value in values)
            await cluster.Client.Raw.PutAsync((byte[])[.. prefix, .. value], value);

        var typed = option == "--hex" ? Convert.ToHexString(prefix) : _prefix;
        var (export, _) = await cluster.RunAsync(0, "raw", "export", "--prefix", typed, option);
        await cluster.RunAsync(0, "txn", "import", Write(export));

        var copy = await LinesAsync("txn", "scan");
        Assert.Equal(values.Length, copy.Length);
        Assert.Equal(await LinesAsync("raw", "scan"), copy);
    }

    [Theory]
    [InlineData("raw")]
    [InlineData("txn")]
    public async Task Export_of_an_empty_range_is_complete(string kind)
    {
        var (export, _) = await cluster.RunAsync(0, kind, "export", "--prefix", _prefix);

        Assert.Equal("# tkv export: escaped\n# tkv export: end\n", export);
        Assert.Equal("imported 0 keys\n", (await cluster.RunAsync(0, kind, "import", Write(export))).Error);
    }

    [Fact]
    public async Task Export_gets_its_name_only_when_it_is_complete()
    {
        await cluster.Client.Transactions.RunAsync(transaction => transaction.PutAsync(_prefix, "v"));
        var file = _directory.File("export");
        string[] export = ["txn", "export", "--prefix", _prefix, "--output", file];

        await cluster.RunAsync(2, [.. export, "--at", "never"]);
        Assert.Empty(Directory.GetFiles(_directory.Path));

        Assert.Equal("", (await cluster.RunAsync(0, export)).Output);
        Assert.Contains("it exists", (await cluster.RunAsync(2, export)).Error);
        Assert.Equal([file], Directory.GetFiles(_directory.Path));
        Assert.Equal($"# tkv export: escaped\n{_prefix}\tv\n# tkv export: end\n", File.ReadAllText(file));
    }

    [Fact]
    public async Task Raw_export_from_TiKV_needs_the_API_mode_and_then_keeps_the_TTLs()
    {
        await cluster.Client.Raw.PutAsync(_prefix, "v", TimeSpan.FromHours(1));
        await using var pd = await TikvPd.StartAsync(cluster.Endpoint);
        string[] export = ["raw", "export", "--prefix", _prefix, "--endpoint", $"127.0.0.1:{pd.Port}"];

        var (nothing, refusal) = await Programs.RunTkvAsync(2, export);
        var (exported, _) = await Programs.RunTkvAsync(0, [.. export, "--api", "v2"]);

        Assert.Equal("", nothing);
        Assert.Contains("--api", refusal);
        Assert.Contains($"{_prefix}\tv\tttl=3", exported);
    }

    [Fact]
    public async Task Transaction_that_TiKV_would_have_to_validate_needs_snapshot_isolation()
    {
        await using var pd = await TikvPd.StartAsync(cluster.Endpoint);
        Task<(string Output, string Error)> RunAsync(int status, string script, params string[] options) =>
            Programs.RunTkvAsync(
                status,
                ["txn", "run", "--endpoint", $"127.0.0.1:{pd.Port}", .. options, Write(script)]
            );
        var source = $"t{_prefix}a";
        var target = $"t{_prefix}b";
        var copy = $"get {source}\nput {target} copied";

        var (_, refusal) = await RunAsync(2, copy, "--pessimistic");

        Assert.Contains("isolation=snapshot", refusal);
        await RunAsync(0, $"lock {source}\nget {target}\ninsert {target} first");
        await RunAsync(0, copy, "--serializable", "false");
        Assert.Contains("copied", (await RunAsync(0, $"get {target}")).Output);
    }

    [Fact]
    public async Task Prefix_limits_the_range_of_a_command()
    {
        using var before = await cluster.Client.Transactions.SnapshotAsync();
        var file = Write("a\t1\nb\t2\nbb\t3\nc\t4\n");
        await LinesAsync("raw", "import", file);
        await LinesAsync("txn", "import", file);
        var prefix = $"--prefix={_prefix}b";

        Assert.Contains("keys 2 ", (await cluster.RunAsync(0, "raw", "checksum", prefix)).Output);
        var (scanned, _) = await cluster.RunAsync(0, "txn", "run", Write($"scan --prefix {_prefix}b"));
        Assert.Equal("b\t2\nbb\t3\n", scanned.Replace(_prefix, ""));
        var (_, notices) = await cluster.RunAsync(
            0,
            "backup",
            "create",
            _directory.File("backups"),
            prefix,
            "--keyspace=DEFAULT"
        );
        Assert.Contains("backed up 4 keys", notices);
        await cluster.RunAsync(0, "raw", "delete-range", prefix);
        await cluster.RunAsync(0, "ctl", "flashback", prefix, $"--to={before.Timestamp}");

        Assert.Equal(["a\t1", "c\t4"], await LinesAsync("raw", "scan"));
        Assert.Equal(["a\t1", "c\t4"], await LinesAsync("txn", "scan"));
    }

    [Theory]
    [InlineData("raw", "txn")]
    [InlineData("txn", "raw")]
    public async Task Command_that_finds_nothing_points_to_the_other_kind_of_keys(string asked, string stored)
    {
        Assert.Equal(("", ""), await cluster.RunAsync(0, asked, "scan", "--prefix", _prefix));
        await cluster.RunAsync(0, stored, "put", _prefix, "v");
        Assert.Contains($"'tkv {stored} get'", (await cluster.RunAsync(3, asked, "get", _prefix)).Error);
        foreach (var verb in new[] { "scan", "export" })
            Assert.Contains(
                $"'tkv {stored} {verb}'",
                (await cluster.RunAsync(0, asked, verb, "--prefix", _prefix)).Error
            );
    }

    [Theory]
    [InlineData("txn scan --prefx a", "unknown option --prefx")]
    [InlineData("raw scan -n 5", "unknown option -n")]
    [InlineData("raw delete a --force", "unknown option --force")]
    [InlineData("txn put a --ttl=5", "unknown option --ttl=5")]
    [InlineData("ctl region split --al", "unknown option --al")]
    [InlineData("raw delete-range --prefix --json", "--prefix needs a value")]
    [InlineData("raw delete-range --prefix ", "--prefix is empty")]
    [InlineData("raw delete-range a", "END is empty")]
    [InlineData("raw delete-range --tuples --prefix ()", "empty tuple")]
    [InlineData("raw scan a --prefix b", "give either")]
    [InlineData("ctl flashback --all --prefix a --to 1s", "give either")]
    [InlineData("raw import a.csv --key id", "--key-field")]
    public async Task Mistake_in_the_arguments_is_refused(string command, string message) =>
        Assert.Contains(message, (await cluster.RunAsync(2, command.Split(' '))).Error);

    [Fact]
    public async Task Value_can_begin_with_a_hyphen()
    {
        await Programs.RunTkvAsync(0, ["raw", "put", "--endpoint", cluster.Endpoint, "--", _prefix, "--old"]);
        await cluster.RunAsync(0, "raw", "cas", _prefix, "--expect=--old", "--value", "-5");
        Assert.Equal(["\t-5"], await LinesAsync("raw", "scan"));
    }

    /// <summary>Runs a command with this test's prefix, and returns its output without that.</summary>
    private async Task<string[]> LinesAsync(params string[] command)
    {
        var (output, _) = await cluster.RunAsync(0, [.. command, "--prefix", _prefix]);
        return output.Replace(_prefix, "").Split('\n', StringSplitOptions.RemoveEmptyEntries);
    }

    private string Write(string text)
    {
        var file = _directory.File("rows");
        File.WriteAllText(file, text);
        return file;
    }
}
