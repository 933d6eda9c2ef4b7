using System.Text;
using TiKvActors.Host.Terminal;
using TiKvActors.Host.Transfer;

namespace TiKvActors.Host.Tests.Transfer;

public sealed class ImportReaderTests : IDisposable
{
    private const string Header = "# tkv export: escaped\n";
    private const string End = "# tkv export: end\n";

    private static readonly ImportOptions _byId = new() { KeyFields = ["id"] };

    private readonly DuplicateFinder _duplicates = new(Path.GetTempPath(), runBytes: 4096);
    private readonly List<string> _warnings = [];

    public void Dispose() => _duplicates.Dispose();

    [Theory]
    [InlineData("\uFEFFid,a\r\n007,\"x, \"\"y\"\"\r\nz\"\r\n\r\n", """007={"id":"007","a":"x, \"y\"\r\nz"}""")]
    [InlineData("ID;a, b\n1;2", """1={"ID":"1","a, b":"2"}""")]
    [InlineData("ID,id\n1,2", """2={"ID":"1","id":"2"}""")]
    [InlineData("""{"Id":1}""", """1={"Id":1}""")]
    [InlineData("id;a\n1;1,5 €", """1={"id":"1","a":"1,5 €"}""")]
    [InlineData("id;a, b, c\n1;2", """1={"id":"1","a, b, c":"2"}""")]
    [InlineData("sep=;\nid;a\n1; b \n", """1={"id":"1","a":" b "}""")]
    [InlineData("id,a\r1,5\" disk\r", """1={"id":"1","a":"5\" disk"}""")]
    [InlineData("id\ta, b\tc\n1\t5\" disk\tC:\\new\n", """1={"id":"1","a, b":"5\" disk","c":"C:\\new"}""")]
    [InlineData("id\ta\r\n1\t\"5\"\" Road\nRear\"\r\n", """1={"id":"1","a":"5\" Road\nRear"}""")]
    [InlineData("a, id, \"b\"\nx y, 1, \" p, q\"\n", """1={"a":"x y","id":"1","b":" p, q"}""")]
    [InlineData(",\nid,a\n,\n1,x\n,,,,\n\"\",\"\"\n \n", """1={"id":"1","a":"x"}""")]
    [InlineData(",id,id,id_3\na,b,c,d\n", """b={"_1":"a","id":"b","id_3_3":"c","id_3":"d"}""")]
    [InlineData("\n{\"id\": 1.0, \"a\": \"\\u00fc\"}\r\n \n", """1.0={"id": 1.0, "a": "\u00fc"}""")]
    public async Task Row_becomes_a_json_value(string file, string pair) =>
        Assert.Equal([pair], await ReadAsync(file, _byId));

    [Theory]
    [InlineData("Customers\n\nid;a\n1;x\n", "line 1: skipping what is above the header in line 3")]
    [InlineData("Customers,\r\n,\r\nid,a\r\n1,x\r\n", "line 1: skipping what is above the header in line 3")]
    [InlineData("# Exported Jan 5, 2027, 9:00\nid\ta\n1\tx\n", "line 1: skipping what is above the header in line 2")]
    [InlineData("#TYPE User\n\"id\",\"a\"\n\"1\",\"x\"\n", "line 1: skipping what is above the header in line 2")]
    [InlineData("id,a\nid,a\n1,x\nid,a\n", "line 2: a row equals the header, and is skipped")]
    [InlineData("\uFEFF\"id\",a\n1,x\n\uFEFF\"id\",a\n", "line 3: a row equals the header, and is skipped")]
    public async Task Title_or_repeated_header_is_skipped_with_a_warning(string file, string warning)
    {
        Assert.Equal(["""1={"id":"1","a":"x"}"""], await ReadAsync(file, _byId));
        Assert.Equal([warning], _warnings);
    }

    [Fact]
    public async Task Key_that_equals_the_name_of_the_only_column_is_stored_with_a_warning()
    {
        Assert.Equal(["""id={"id":"id"}"""], await ReadAsync("id\nid\n", _byId));
        Assert.Equal(["line 2: a row equals the header, and is stored"], _warnings);
    }

    [Fact]
    public async Task Quotes_between_tabs_are_ordinary_characters_only_in_the_format_tsv()
    {
        const string File = "id\ta\n1\t\"open\n";
        Assert.EndsWith("add --format tsv", await ErrorAsync(ReadAsync(File, _byId)));
        Assert.Equal(["""1={"id":"1","a":"\"open"}"""], await ReadAsync(File, _byId with { Format = FileFormat.Tsv }));
        Assert.Contains("stores quotes as they are", Assert.Single(_warnings));
    }

    [Theory]
    [InlineData("utf-8")]
    [InlineData("utf-16")]
    public async Task Characters_and_line_breaks_survive_the_ends_of_buffers(string encoding)
    {
        // A line has an odd length, so the ends of buffers fall on each of its positions.
        var file = "\uFEFF" + string.Concat(Enumerable.Repeat("k\t😀€\r\n", 70_000));
        var rows = await ReadAsync(Encoding.GetEncoding(encoding).GetBytes(file + "k\t😀€"), new());
        Assert.Equal(Enumerable.Repeat("k=😀€", 70_001), rows);
    }

    [Theory]
    [InlineData("id,a\n1,\"x\ny\"\n\n2\n", "line 5: expected 2 fields, found 1")]
    [InlineData("id,a\n1,x\n2,y,z\n", "line 3: expected 2 fields, found 3")]
    [InlineData("id,a\n1,x\n2,\"y\n3,z", "lines 3 to 4: a quoted field")]
    [InlineData("id,a\n1\",\"y\n3,z", "lines 2 to 3: a quoted field")]
    [InlineData("id,a\n1,\"x\"y\n", "line 2: a quoted field")]
    [InlineData("id,a\n,x\n", "line 2: the key is empty")]
    [InlineData("ID,Id\n", "there is no field \"id\"; the fields are \"ID\", \"Id\"")]
    [InlineData("name,type\nid,int\nage,int\n", "there is no field \"id\"")]
    [InlineData(
        "Customers\nNo,a\n",
        "there is no field \"id\"; the fields are \"Customers\". If that is not the header"
    )]
    [InlineData("Customers\nid,a\n1\n", "line 3: expected 2 fields")]
    [InlineData("i\0d\0\n\0", "line 1: the file is not text")]
    [InlineData("{\"id\":1}\n{\"a\":1}\n", "line 2: there is no field")]
    [InlineData("{\"id\":1}{}\n", "line 1: invalid JSON")]
    [InlineData("{\n\"id\":1}\n", "line 1: not a whole JSON object")]
    [InlineData("{\"id\":null}\n", "line 1: the key field")]
    [InlineData("{\"id\":\"\\ud800\"}\n", "line 1: ")]
    public async Task Bad_row_is_named(string file, string message) =>
        Assert.StartsWith(message, await ErrorAsync(ReadAsync(file, _byId with { Prefix = [1] })));

    [Fact]
    public async Task Stray_carriage_return_does_not_cut_a_value_short() =>
        Assert.StartsWith("line 2: a carriage", await ErrorAsync(ReadAsync("\uFEFFa\tb\r\nk\ta\rb\tc\n", new())));

    [Theory]
    [InlineData(Header + "a\tfull\nb\tfull\tttl=60\n" + End)]
    [InlineData("# tkv export: hex\n61\t66756c6c\n62\t66756c6c\n" + End)]
    public async Task Export_that_is_cut_at_any_byte_is_refused_and_yields_only_whole_rows(string export)
    {
        // Only the last line break may be missing.
        for (var length = 0; length < export.Length - 1; length++)
        {
            var cut = export[..length];
            await RefusedAsync(new Pipe(cut), new(), wholeRows: true);
            await RefusedAsync(new MemoryStream(Encoding.UTF8.GetBytes(cut)), new(), wholeRows: false);
            if (length >= Header.Length)
                await RefusedAsync(new Pipe(cut), new() { FirstLine = 100 }, wholeRows: false);
            if (length > 0)
                await RefusedAsync(new Pipe(cut + export), new(), wholeRows: true);
        }

        Assert.Equal(["a=full", "b=full"], await ReadAsync(export[..^1], new()));

        async Task RefusedAsync(Stream input, ImportOptions options, bool wholeRows)
        {
            await Assert.ThrowsAnyAsync<CommandException>(async () =>
            {
                var reader = new ImportReader(input, "file", options, _warnings.Add);
                await foreach (var row in reader.ReadAsync(_duplicates, default))
                    Assert.True(wholeRows && row.Pair.Value.AsSpan().SequenceEqual("full"u8), $"line {row.LastLine}");
            });
        }
    }

    [Fact]
    public async Task Exports_can_be_concatenated_and_converted()
    {
        var file = Header + End + "# tkv export: hex\n61\t41\n" + End + Header + "b\t\\x42\n" + End + "\n";
        Assert.Equal(["a=A", "b=B"], await ReadAsync(file, new()));
        var utf16 = Encoding.Unicode.GetBytes("\uFEFF" + file.Replace("\n", "\r\n"));
        Assert.Equal(["a=A", "b=B"], await ReadAsync(utf16, new()));
        Assert.Contains("truncated", await ErrorAsync(ReadAsync(utf16[..^42], new())));
    }

    [Fact]
    public async Task Delimiter_is_not_guessed_if_two_fit()
    {
        var options = _byId with { Columns = ["id", "a"] };
        Assert.Contains("--delimiter", await ErrorAsync(ReadAsync("1;2,5\n", options)));
        Assert.Equal(["""1={"id":"1","a":"x;y;z"}"""], await ReadAsync("1,x;y;z\n", options));
    }

    [Fact]
    public async Task Utf16_is_converted_and_invalid_text_is_refused()
    {
        var utf16 = Encoding.Unicode.GetBytes("\uFEFFid\ta\r\nü\t€");
        Assert.Equal(["""ü={"id":"ü","a":"€"}"""], await ReadAsync(utf16, _byId));
        foreach (var file in new[] { [.. utf16, 0x00, 0xDC], Encoding.Latin1.GetBytes("id\nü\n") })
            Assert.StartsWith("line 2: the text is not UTF-8", await ErrorAsync(ReadAsync(file, _byId)));
    }

    [Fact]
    public async Task Compound_keys_do_not_collide()
    {
        var rows = await ReadAsync("a,b\nx:y,z\nx,y:z\nx%3Ay,z\n,z\n", new() { KeyFields = ["a", "b"] });
        Assert.Equal(["x%3Ay:z", "x:y:z", "x%253Ay:z", ":z"], rows.Select(row => row.Split('=')[0]));
    }

    [Theory]
    [InlineData("""{"path":"C:\\temp\\new"}""", 1)]
    [InlineData("""{"text":"a\n\"b\" \\ \u00fc"}""", 0)]
    [InlineData(@" C:\temp ", 0)]
    public async Task Value_after_a_tab_is_stored_byte_for_byte(string value, int warnings)
    {
        Assert.Equal([$"a={value}", $"b={value}"], await ReadAsync($"a\t{value}\r\nb\t{value}", new()));
        Assert.Equal(warnings, _warnings.Count);
    }

    [Theory]
    [InlineData(@"k\x00", "{}", "k\0={}")]
    [InlineData("k", @"a\\b", @"k=a\b")]
    [InlineData("k", "v\tttl=60", "k=v")]
    [InlineData("k", """["\\u00FC"]""", """k=["\u00FC"]""")]
    public async Task Export_without_a_header_needs_a_format(string key, string value, string unescaped)
    {
        var file = $"{key}\t{value}\n";
        Assert.Contains("--format escaped", await ErrorAsync(ReadAsync(file, new())));
        Assert.Equal([unescaped], await ReadAsync(file, new() { Format = FileFormat.Escaped }));
        Assert.Equal([$"{key}={value}"], await ReadAsync(file, new() { Format = FileFormat.Pairs }));
    }

    [Theory]
    [InlineData("a\tb\tc")]
    [InlineData("a,b")]
    [InlineData("""{"key":"k","value":"\\x00"}""")]
    [InlineData("""{"key":"k","value":{},"more":1}""")]
    public async Task Row_with_fields_needs_a_key_field(string file) =>
        Assert.Contains("--key-field", await ErrorAsync(ReadAsync(file, new())));

    [Fact]
    public async Task Export_that_was_first_taken_for_json_must_start_again() =>
        Assert.Contains("import all of it", await ErrorAsync(ReadAsync("a\t[\"\\\\n\"]\nb\t\\x00\n", new())));

    [Fact]
    public async Task Resumed_import_reads_the_header_of_an_export() =>
        Assert.Equal(["b=A"], await ReadAsync(Header + "bad\nb\t\\x41\n" + End, new() { FirstLine = 3 }));

    [Fact]
    public async Task Resumed_import_does_not_skip_rows_that_an_open_quote_has_swallowed() =>
        Assert.StartsWith("lines 2 to 3", await ErrorAsync(ReadAsync("id\n\"a\nb", _byId with { FirstLine = 3 })));

    [Fact]
    public async Task Duplicates_are_found_among_more_keys_than_fit_in_memory()
    {
        await ReadAsync(string.Concat(Enumerable.Range(0, 2_500).Select(i => $"{i % 1_000}\tv\n")), new());
        var summary = _duplicates.Summarize(default);
        Assert.Equal((1_000, 1_500), (summary.Keys, summary.Duplicates));
        Assert.Equal(DuplicateFinder.MaxExamples, summary.Examples.Count);
        Assert.Equal([(1_001, 2_001), (1, 2_001)], summary.Examples.Take(2).Select(d => (d.Line, d.WinningLine)));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(10_000)]
    public async Task Import_that_waits_for_a_line_can_be_interrupted(int lines)
    {
        var typed = string.Concat(Enumerable.Repeat("key\tvalue\n", lines));
        using var cancellation = new CancellationTokenSource();
        var reading = ReadAsync(new Terminal(Encoding.UTF8.GetBytes(typed)), new(), cancellation.Token);
        await cancellation.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => reading).WaitAsync(TimeSpan.FromSeconds(60));
    }

    private static async Task<string> ErrorAsync(Task reading) =>
        (await Assert.ThrowsAnyAsync<CommandException>(() => reading)).Message;

    private Task<List<string>> ReadAsync(string file, ImportOptions options) =>
        ReadAsync(Encoding.UTF8.GetBytes(file), options);

    private Task<List<string>> ReadAsync(byte[] file, ImportOptions options) =>
        ReadAsync(new MemoryStream(file), options, default);

    private async Task<List<string>> ReadAsync(Stream file, ImportOptions options, CancellationToken cancellation) =>
        await new ImportReader(file, "file", options, _warnings.Add)
            .ReadAsync(_duplicates, cancellation)
            .Select(row => $"{Encoding.UTF8.GetString(row.Pair.Key)}={Encoding.UTF8.GetString(row.Pair.Value)}")
            .ToListAsync(cancellation);

    private sealed class Pipe(string text) : MemoryStream(Encoding.UTF8.GetBytes(text))
    {
        public override bool CanSeek => false;
    }

    /// <summary>A terminal at which the user stops typing. Like the system call, its read can't be cancelled.</summary>
    private sealed class Terminal(byte[] typed) : MemoryStream(typed)
    {
        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
            Position < Length ? new(Read(buffer.Span)) : new(new TaskCompletionSource<int>().Task);
    }
}
