using System.Text.Json.Nodes;
using TiKvActors.Client;

namespace TiKvActors.Host.Tests.Commands;

[Collection<SharedPlayground>]
public sealed class TableCommandTests(SharedPlayground cluster) : IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task List_shows_sizes_migrations_indexes_and_defects()
    {
        var (keyspace, client) = await cluster.CreateKeyspaceAsync();
        var lines = new TikvTable<Line, (int, int)>("line", line => (line.Tenant, line.Id), isPartitioned: true);
        lines.UniqueIndex("number", line => line.Id);
        await client.Transactions.RunAsync(t => lines.BatchPutAsync(t, [new(1, 1), new(1, 2), new(2, 1)]));
        await PutAsync(client, new("table:gone"), """{"format":1,"isDropping":true}""");
        await PutAsync(client, new("table:lost", "record", 1), "{}");
        await PutAsync(client, new("table:newer"), """{"format":99}""");
        await PutAsync(client, new("table:user", "record", 1), "{}");
        await PutAsync(
            client,
            new("table:user"),
            """
            {"format":1,"migration":1,"requiredMigration":2,
             "indexes":{"email":{"id":1,"state":"Building","type":"(string)","isUnique":false}}}
            """
        );
        await client.Transactions.RunAsync(t => t.PutAsync("\u0002table:no tuple", ""));

        var (text, warnings) = await cluster.RunAsync(0, "table", "list", "--keyspace", keyspace);
        var (json, _) = await cluster.RunAsync(0, "table", "list", "--keyspace", keyspace, "--json");

        Assert.Matches(@"line +in use +3 +about .* number \(unique, ready\)", text);
        Assert.Matches(@"user +in use +1 .* 1 active, 2 required, older forms may remain +email \(building\)", text);
        Assert.Contains("table lost has keys, but its definition was deleted", warnings);
        Assert.Equal(
            ["being dropped", "in use", "definition lost", "definition unreadable", "in use"],
            LinesOf(json).Select(line => (string?)JsonNode.Parse(line)!["state"])
        );
        Assert.Equal(
            ["gone", "line", "lost", "newer", "user"],
            await TikvTables.ListAsync(client.Transactions).ToListAsync()
        );
    }

    [Fact]
    public async Task List_escapes_names_and_shows_a_replacing_index_by_its_declared_name()
    {
        var (keyspace, client) = await cluster.CreateKeyspaceAsync();
        await PutAsync(client, new("table:lost\e[2J", "record", 1), "{}");
        await PutAsync(
            client,
            new("table:two\nlines"),
            """{"format":1,"indexes":{"bell\u0007.2":{"id":1,"state":"Ready","type":"(long)","parent":"\u009B"}}}"""
        );

        var (text, warnings) = await cluster.RunAsync(0, "table", "list", "--keyspace", keyspace);

        Assert.Matches(@"two\\x0Alines .* bell\\x07 \(refers to \\xC2\\x9B, ready\)", text);
        Assert.Contains(@"table lost\x1B[2J has keys", warnings);
        Assert.DoesNotContain(text + warnings, character => char.IsControl(character) && character != '\n');
    }

    [Theory]
    [InlineData("put|KEY|new", "", "new")]
    [InlineData("delete|KEY", "", null)]
    [InlineData("run|FILE", "put other 1\ndelete KEY\ninsert KEY new", "new")]
    [InlineData("import|FILE|--format=escaped", "KEY\tnew\n", "new")]
    public async Task Direct_write_to_a_table_is_refused_unless_forced(string command, string file, string? forced)
    {
        const string Key = @"\x02table:queue:mail\x00\x02record\x00\x15\x01";
        var (keyspace, client) = await cluster.CreateKeyspaceAsync();
        var key = new TupleKey("table:queue:mail", "record", 1);
        await PutAsync(client, key, "old");
        await File.WriteAllTextAsync(_directory.File("input"), file.Replace("KEY", Key));
        var words = command.Replace("KEY", Key).Replace("FILE", _directory.File("input")).Split('|');

        var (_, error) = await cluster.RunAsync(1, ["txn", .. words, "--keyspace", keyspace]);

        Assert.Contains("belongs to table queue:mail", error);
        Assert.Equal("old", Assert.Single(await client.Transactions.ScanAsync(KeyRange.All).ToListAsync()).ValueString);
        await cluster.RunAsync(0, ["txn", .. words, "--keyspace", keyspace, "--force"]);
        Assert.Equal(forced, await client.Transactions.GetStringAsync(key));
    }

    [Fact]
    public async Task Export_has_the_records_of_all_partitions_at_one_time()
    {
        var (keyspace, client) = await cluster.CreateKeyspaceAsync();
        var lines = new TikvTable<Line, (int, int)>("line", line => (line.Tenant, line.Id), isPartitioned: true);
        lines.Index("number", line => line.Id);
        Line[] records = [.. Enumerable.Range(0, 700).Select(id => new Line(id < 600 ? id / 300 : id, id))];
        await client.Transactions.RunAsync(t => lines.BatchPutAsync(t, records));
        var before = await client.Admin.GetTimestampAsync();
        await client.Transactions.RunAsync(t => lines.DeleteAsync(t, (0, 0)));
        var file = _directory.File("lines.jsonl");

        await cluster.RunAsync(
            0,
            "table",
            "export",
            "line",
            $"--keyspace={keyspace}",
            $"--at={before}",
            "--output",
            file
        );

        Assert.Equal(records.Select(r => $$"""{"tenant":{{r.Tenant}},"id":{{r.Id}}}"""), File.ReadAllLines(file));
    }

    [Fact]
    public async Task Export_keeps_older_forms_and_values_that_are_no_json()
    {
        var (keyspace, client) = await cluster.CreateKeyspaceAsync();
        await PutAsync(client, new("table:user"), """{"format":1,"migration":1,"requiredMigration":1}""");
        await PutAsync(client, new("table:user", "record", 1), "{\r\n\"old\":\"a\\nb\"}");
        await PutAsync(client, new("table:user", "record", 2), """{"new":1.10,"$migration":1}""");
        await PutAsync(client, new("table:user", "record", 3), new byte[] { (byte)'{', 0xFF });

        var (output, warning) = await cluster.RunAsync(0, "table", "export", "user", "--keyspace", keyspace);

        var lines = LinesOf(output);
        Assert.Equal(["""{"old":"a\nb"}""", """{"new":1.10,"$migration":1}"""], lines[..^1]);
        Assert.Equal("e/8=", (string?)JsonNode.Parse(lines[^1])!["valueBase64"]);
        Assert.Contains("2 of 3 records have a form from before migration 1", warning);
    }

    [Theory]
    [InlineData("absent", 3, "no such table")]
    [InlineData("lost", 1, "its definition was deleted")]
    public async Task Export_that_fails_leaves_no_file(string table, int exitCode, string reason)
    {
        var (keyspace, client) = await cluster.CreateKeyspaceAsync();
        await PutAsync(client, new("table:lost", "record", 1), "{}");
        var file = _directory.File("out");

        var (_, error) = await cluster.RunAsync(
            exitCode,
            "table",
            "export",
            table,
            "--keyspace",
            keyspace,
            "--output",
            file
        );

        Assert.Contains(reason, error);
        Assert.Empty(Directory.GetFiles(_directory.Path));
    }

    private static string[] LinesOf(string text) => text.Split('\n', StringSplitOptions.RemoveEmptyEntries);

    private static Task PutAsync(TikvClient client, TupleKey key, TikvBytes value) =>
        client.Transactions.RunAsync(transaction => transaction.PutAsync(key, value));

    private sealed record Line(int Tenant, int Id);
}
