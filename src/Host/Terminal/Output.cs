using System.Text.Json;
using Spectre.Console;

namespace TiKvActors.Host.Terminal;

/// <summary>
/// Prints a command's output. Results go to standard output: tables for display, or one JSON document or JSON lines
/// with <c>--json</c>. Messages and progress go to standard error.
/// </summary>
internal sealed class Output(TextWriter results, TextWriter messages, bool json)
{
    public static readonly JsonWriterOptions JsonOptions = new()
    {
        Encoder = System.Text.Encodings.Web.JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    public bool Json { get; } = json;

    public bool IsTerminal => ReferenceEquals(results, Console.Out) && !Console.IsOutputRedirected;

    /// <summary>Prints a line of the result, for display.</summary>
    public void Line(string text) => results.Write(text + "\n");

    /// <summary>Prints a line that is not part of the result.</summary>
    public void Message(string text) => messages.Write(text + "\n");

    /// <summary>Prints a message that must not be overlooked: in red on a terminal.</summary>
    public void Alert(string text)
    {
        var isConsole = messages is QueuedConsoleWriter || ReferenceEquals(messages, Console.Error);
        var isTerminal = isConsole && !Console.IsErrorRedirected;
        Message(isTerminal ? $"\e[31m{text}\e[0m" : text);
        messages.Flush();
    }

    /// <summary>Prints one JSON value on its own line.</summary>
    public void JsonLine(Action<Utf8JsonWriter> write)
    {
        using var buffer = new MemoryStream();
        using (var writer = new Utf8JsonWriter(buffer, JsonOptions))
            write(writer);
        results.Write(System.Text.Encoding.UTF8.GetString(buffer.GetBuffer(), 0, (int)buffer.Length) + "\n");
    }

    public void JsonObject(Action<Utf8JsonWriter> writeProperties) =>
        JsonLine(json =>
        {
            json.WriteStartObject();
            writeProperties(json);
            json.WriteEndObject();
        });

    public void Table(string[] columns, IEnumerable<string[]> rows)
    {
        var table = new Table()
            .Border(TableBorder.None)
            .AddColumns(columns.Select(c => new TableColumn(new Text(c)).NoWrap()).ToArray());
        foreach (var row in rows)
            table.AddRow(row.Select(cell => new Text(cell)));
        var console = AnsiConsole.Create(new AnsiConsoleSettings { Out = new WideOutput(results) });
        console.Write(table);
    }

    /// <summary>
    /// Returns a console that prints results in the terminal's width and colours, or else plainly in 80 columns.
    /// </summary>
    internal IAnsiConsole CreateScreen()
    {
        var screen = AnsiConsole.Create(
            new AnsiConsoleSettings
            {
                Out = new AnsiConsoleOutput(results),
                Ansi = IsTerminal ? AnsiSupport.Detect : AnsiSupport.No,
                ColorSystem = IsTerminal ? ColorSystemSupport.Detect : ColorSystemSupport.NoColors,
                Enrichment = new ProfileEnrichment { UseDefaultEnrichers = false },
            }
        );
        if (!IsTerminal)
            screen.Profile.Width = 80;
        return screen;
    }

    public void Flush()
    {
        results.Flush();
        messages.Flush();
    }

    /// <summary>
    /// Tables are never wrapped: a key that is cut at the edge of the terminal can't be copied. There is space for the
    /// largest value, escaped.
    /// </summary>
    private sealed class WideOutput(TextWriter writer) : IAnsiConsoleOutput
    {
        public TextWriter Writer => writer;

        public bool IsTerminal => false;

        public int Width => 1 << 28;

        public int Height => 24;

        public void SetEncoding(System.Text.Encoding encoding) { }
    }
}
