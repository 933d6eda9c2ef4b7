using System.Globalization;
using Akka.Actor;
using Akka.Event;
using Microsoft.Extensions.Logging.Abstractions;
using TiKvActors.Hosting.Applications;

namespace TiKvActors.Hosting.Tests.Applications;

public sealed class StandardOutputTests
{
    [Fact]
    public async Task Of_the_messages_that_a_stopped_logger_leaves_only_warnings_are_printed_and_as_errors()
    {
        var logger = new Settings(
            null,
            NodeLogger.ConfigFor(NullLogger.Instance).WithFallback(Akka.Configuration.ConfigurationFactory.Default())
        ).StdoutLogger;
        var original = Console.Error;
        using var errors = new StringWriter(CultureInfo.InvariantCulture);
        var shared = TextWriter.Synchronized(errors);
        Console.SetError(shared);
        try
        {
            logger.Tell(new Info("test", GetType(), "routine leftover"));
            logger.Tell(new Warning("test", GetType(), "alarming leftover"));
            await Eventually.TrueAsync(() => Read().Contains("alarming leftover"), "the warning");
        }
        finally
        {
            Console.SetError(original);
        }

        Assert.DoesNotContain("routine leftover", Read());

        string Read()
        {
            lock (shared)
                return errors.ToString();
        }
    }
}
