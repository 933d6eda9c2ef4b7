using System.Buffers;
using System.Globalization;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using Akka.Actor;
using Akka.Configuration;
using Akka.Event;
using TiKvActors.Protocol;

namespace TiKvActors.Node.Lifecycle;

/// <summary>
/// Prints a node's log as one JSON object per line (<c>tikv.monitoring.log-format</c>). Thread-safe.
/// </summary>
internal sealed class JsonLogger : ConsoleLogger
{
    private const string FormatKey = "tikv.monitoring.log-format";
    private const string Tcp = "akka.remote.dot-netty.tcp";

    private static readonly JsonWriterOptions _options = new()
    {
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    /// <summary>
    /// The node whose actor system this thread is creating. Akka passes no arguments to the constructor.
    /// </summary>
    [ThreadStatic]
    private static string? _starting;

    private readonly string _node = _starting ?? "";

    /// <summary>The setting with which Akka uses this class.</summary>
    public static Config AkkaConfig { get; } = ConfigOf(typeof(JsonLogger));

    /// <summary>Returns whether a configuration asks for JSON.</summary>
    /// <exception cref="ConfigurationException">The format is unknown.</exception>
    public static bool IsChosenIn(Config config) =>
        config.GetString(FormatKey, "text") switch
        {
            "text" => false,
            "json" => true,
            var other => throw new ConfigurationException(
                $"{FormatKey} = {other} is not allowed, it must be text or json"
            ),
        };

    /// <summary>Creates an actor system that prints its log in the format that its configuration names.</summary>
    /// <inheritdoc cref="IsChosenIn" path="/exception"/>
    public static ActorSystem CreateSystem(Config config, Func<Config, ActorSystem> create)
    {
        if (!IsChosenIn(config))
            return create(config.GetString(ClassKey, "") is { Length: > 0 } ? config : TextConfig.WithFallback(config));
        var publicPort = config.GetInt($"{Tcp}.public-port");
        _starting = NetworkAddress.Join(
            config.GetString($"{Tcp}.public-hostname", "") is { Length: > 0 } host
                ? host
                : config.GetString($"{Tcp}.hostname", ""),
            publicPort > 0 ? publicPort : config.GetInt($"{Tcp}.port")
        );
        try
        {
            return create(AkkaConfig.WithFallback(config));
        }
        finally
        {
            _starting = null;
        }
    }

    /// <summary>Returns the line for an event, without its end.</summary>
    /// <exception cref="FormatException">The message's arguments don't match its template.</exception>
    public static string Format(LogEvent entry, string node) => Format(entry, node, $"{entry.Message}");

    protected override void Print(LogEvent entry)
    {
        try
        {
            if (Filter.ShouldTryKeepMessage(entry, out _))
                Console.Out.Write(Format(entry, _node) + "\n");
        }
        catch (FormatException)
        {
            Console.Out.Write(Format(entry, _node, entry.GetTemplate()) + "\n");
        }
    }

    private static string Format(LogEvent entry, string node, string message)
    {
        var line = new ArrayBufferWriter<byte>();
        using (var json = new Utf8JsonWriter(line, _options))
        {
            json.WriteStartObject();
            json.WriteString(
                "time",
                entry.Timestamp.ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture)
            );
            json.WriteString("level", entry.LogLevel().StringFor().ToLowerInvariant());
            json.WriteString("node", node);
            json.WriteString("source", entry.LogSource);
            json.WriteString("message", message);
            WriteProperties(json, entry);
            if (entry.Cause is { } cause)
                json.WriteString("exception", cause.ToString());
            json.WriteEndObject();
        }

        return Encoding.UTF8.GetString(line.WrittenSpan);
    }

    private static void WriteProperties(Utf8JsonWriter json, LogEvent entry)
    {
        // Akka's own templates number their arguments.
        if (
            !entry.TryGetProperties(out var all)
            || all!.Where(p => !p.Key.All(char.IsAsciiDigit)).ToList() is not { Count: > 0 } named
        )
            return;
        json.WriteStartObject("properties");
        foreach (var (name, value) in named)
        {
            json.WritePropertyName(name);
            switch (value)
            {
                case null:
                    json.WriteNullValue();
                    break;
                case bool flag:
                    json.WriteBooleanValue(flag);
                    break;
                case int or uint or long or ulong:
                    json.WriteNumberValue(Convert.ToDecimal(value, CultureInfo.InvariantCulture));
                    break;
                case double number when double.IsFinite(number):
                    json.WriteNumberValue(number);
                    break;
                default:
                    json.WriteStringValue(Convert.ToString(value, CultureInfo.InvariantCulture));
                    break;
            }
        }

        json.WriteEndObject();
    }
}
