using System.Text;
using TiKvActors.Host.Terminal;
using TiKvActors.Host.Transfer;

namespace TiKvActors.Host.Tests.Transfer;

public class ImporterTests
{
    private readonly Dictionary<string, string> _stored = [];

    [Theory]
    [InlineData(3)]
    [InlineData(301)]
    [InlineData(7001)]
    public async Task Every_line_is_stored_and_the_last_line_of_a_key_wins(int keys)
    {
        var text = string.Concat(Enumerable.Range(0, 20_000).Select(i => $"k{i % keys}\tv{i}\n"));
        var importer = new Importer(PutAsync, (_, _) => { });
        await importer.RunAsync(RowsAsync(text), CancellationToken.None);
        Assert.Equal(20_000, importer.ImportedLines);
        Assert.Equal(20_000, importer.Rows);
        Assert.Equal(keys, _stored.Count);
        for (var i = 20_000 - keys; i < 20_000; i++)
            Assert.Equal($"v{i}", _stored[$"k{i % keys}"]);
    }

    [Fact]
    public async Task Batches_are_sent_concurrently_up_to_a_limit()
    {
        var inProgress = 0;
        var most = 0;
        var full = new TaskCompletionSource();
        var importer = new Importer(
            async (_, _) =>
            {
                most = Math.Max(most, ++inProgress);
                if (inProgress == Importer.BatchesInFlight)
                    full.SetResult();
                await full.Task;
                inProgress--;
            },
            (_, _) => { }
        );
        await importer.RunAsync(
            RowsAsync(
                string.Concat(
                    Enumerable.Range(0, Importer.BatchKeys * Importer.BatchesInFlight).Select(i => $"k{i}\tv\n")
                )
            ),
            CancellationToken.None
        );
        Assert.Equal(Importer.BatchesInFlight, most);
    }

    [Fact]
    public async Task Malformed_line_is_named_and_the_lines_before_it_are_stored()
    {
        var importer = new Importer(PutAsync, (_, _) => { });
        var error = await Assert.ThrowsAsync<CommandException>(() =>
            importer.RunAsync(RowsAsync("a\t1\nb\t2\nno tab\nc\t3\n"), CancellationToken.None)
        );
        Assert.StartsWith("line 3: no tab between key and value", error.Message);
        Assert.Equal(2, importer.ImportedLines);
        Assert.Equal(["a", "b"], _stored.Keys.Order());
    }

    [Fact]
    public async Task Import_can_continue_from_the_last_acknowledged_line_after_a_failed_put()
    {
        var lines = string.Concat(Enumerable.Range(1, 5_000).Select(i => $"k{i:D5}\tv{i}\n"));
        var importer = new Importer(
            (batch, cancellation) =>
                batch.Any(l => Encoding.UTF8.GetString(l.Key) == "k03000")
                    ? Task.FromException(new TimeoutException("no response"))
                    : PutAsync(batch, cancellation),
            (_, _) => { }
        );
        await Assert.ThrowsAsync<TimeoutException>(() => importer.RunAsync(RowsAsync(lines), CancellationToken.None));
        Assert.InRange(importer.ImportedLines, 1, 2_999);
        for (var i = 1; i <= importer.ImportedLines; i++)
            Assert.Equal($"v{i}", _stored[$"k{i:D5}"]);

        var again = new Importer(PutAsync, (_, _) => { });
        await again.RunAsync(RowsAsync(lines, importer.ImportedLines + 1), CancellationToken.None);
        Assert.Equal(5_000, _stored.Count);
        Assert.Equal(5_000, again.ImportedLines);
    }

    [Theory]
    [InlineData("\tvalue", "the key is empty")]
    [InlineData("key", "no tab between key and value")]
    [InlineData("a\tb\tc", "more than one tab; write a tab inside a key or value as \\x09")]
    [InlineData("a\tb\t60", "more than one tab; write a tab inside a key or value as \\x09")]
    [InlineData("a\tb\tttl=60\tc", "more than one tab; write a tab inside a key or value as \\x09")]
    [InlineData("a\tb\tttl=soon", "ttl=soon: a time to live must be ttl= and a whole number of seconds")]
    [InlineData("a\tb\tttl=0", "TTL of 0 s is too short: the minimum is 1 s (without a TTL the key never expires)")]
    public void A_line_that_is_not_key_tab_value_is_refused(string line, string message) =>
        Assert.Equal(message, Assert.Throws<FormatException>(() => KeyValueLine.Parse(line)).Message);

    [Fact]
    public void Line_can_contain_any_bytes()
    {
        var key = Enumerable.Range(0, 256).Select(i => (byte)i).ToArray();
        var value = "tab\t newline\n backslash\\ ünï"u8.ToArray();
        var line = new KeyValueLine(key, value).Format();
        Assert.DoesNotContain('\n', line);
        var parsed = KeyValueLine.Parse(line);
        Assert.Equal(key, parsed.Key);
        Assert.Equal(value, parsed.Value);
        Assert.Null(parsed.Ttl);
    }

    [Theory]
    [InlineData(false, "k\tv\tttl=90")]
    [InlineData(true, "6b\t76\tttl=90")]
    public void Line_can_contain_a_time_to_live(bool hex, string text)
    {
        var line = new KeyValueLine("k"u8.ToArray(), "v"u8.ToArray(), TimeSpan.FromSeconds(90));
        Assert.Equal(text, line.Format(hex));
        Assert.Equal(line.Ttl, KeyValueLine.Parse(text, hex).Ttl);
        Assert.Equal(text, (line with { Ttl = TimeSpan.FromSeconds(89.1) }).Format(hex));
    }

    private async Task PutAsync(IReadOnlyCollection<KeyValueLine> lines, CancellationToken cancellation)
    {
        await Task.Yield();
        lock (_stored)
            foreach (var line in lines)
                _stored[Encoding.UTF8.GetString(line.Key)] = Encoding.UTF8.GetString(line.Value);
    }

    private static async IAsyncEnumerable<ImportRow> RowsAsync(string text, long firstLine = 1)
    {
        using var duplicates = new DuplicateFinder(Path.GetTempPath());
        using var file = new MemoryStream(Encoding.UTF8.GetBytes(text));
        var reader = new ImportReader(file, "file", new() { FirstLine = firstLine }, Assert.Fail);
        await foreach (var row in reader.ReadAsync(duplicates, default))
            yield return row;
    }
}
