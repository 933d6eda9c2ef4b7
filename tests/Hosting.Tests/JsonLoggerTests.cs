using System.Globalization;
using System.Text.Json;
using Akka.Configuration;
using Akka.Event;
using TiKvActors.Node.Lifecycle;

namespace TiKvActors.Hosting.Tests;

public sealed class JsonLoggerTests
{
    [Fact]
    public void Event_is_one_line_with_its_properties_and_its_exception()
    {
        var cause = new IOException("no\n\"disk\"");
        var line = LineOf(log =>
            log.Error(cause, "Region {RegionId}: {Reason} after {Seconds} s", ulong.MaxValue, cause.Message, 1.5)
        );
        Assert.DoesNotContain('\n', line);
        var json = JsonSerializer.Deserialize<JsonElement>(line);
        Assert.Equal(
            ["error", "a:1", "source", $"Region {ulong.MaxValue}: no\n\"disk\" after 1.5 s", cause.ToString()],
            ((string[])["level", "node", "source", "message", "exception"]).Select(name =>
                json.GetProperty(name).GetString()
            )
        );
        Assert.Equal(
            """{"RegionId":18446744073709551615,"Reason":"no\n\"disk\"","Seconds":1.5}""",
            json.GetProperty("properties").GetRawText()
        );
        var time = DateTimeOffset.Parse(json.GetProperty("time").GetString()!, CultureInfo.InvariantCulture);
        Assert.InRange(DateTimeOffset.UtcNow - time, TimeSpan.Zero, TimeSpan.FromMinutes(1));
    }

    [Fact]
    public void Numbered_arguments_are_no_properties() =>
        Assert.EndsWith("\"message\":\"a b\"}", LineOf(log => log.Info("{0} {1}", "a", "b")), StringComparison.Ordinal);

    [Fact]
    public void Unknown_format_is_refused() =>
        Assert.Contains(
            "text or json",
            Assert
                .Throws<ConfigurationException>(() => JsonLogger.IsChosenIn("tikv.monitoring.log-format = xml"))
                .Message,
            StringComparison.Ordinal
        );

    private static string LineOf(Action<ILoggingAdapter> write)
    {
        var bus = new LastEvent();
        write(new BusLogging(bus, "source", typeof(JsonLoggerTests), SemanticLogMessageFormatter.Instance));
        return JsonLogger.Format(bus.Entry!, "a:1");
    }

    private sealed class LastEvent : LoggingBus
    {
        public LastEvent() => SetLogLevel(LogLevel.DebugLevel);

        public LogEvent? Entry { get; private set; }

        public override void Publish(object @event) => Entry = (LogEvent)@event;
    }
}
