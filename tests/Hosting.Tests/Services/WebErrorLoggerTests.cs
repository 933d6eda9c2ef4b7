using System.IO.Pipelines;
using Microsoft.Extensions.Logging;
using TiKvActors.Node.Web;

namespace TiKvActors.Hosting.Tests.Services;

public class WebErrorLoggerTests
{
    private readonly List<string> _reports = [];

    [Fact]
    public void Failure_to_answer_a_call_that_has_ended_is_not_logged_as_an_error()
    {
        var response = new Pipe().Writer;
        response.Complete();
        Log(Assert.Throws<InvalidOperationException>(() => response.GetMemory()));
        Log(new InvalidOperationException("Invalid ordering of calling StartAsync or CompleteAsync and Advance."));
        Log(
            new InvalidOperationException("Headers are read-only, response has already started."),
            "DeadlineCancellationError"
        );
        Log(new IOException("the client has closed the connection"));
        Assert.Empty(_reports);

        Log(new InvalidOperationException("a defect"));
        Assert.Equal(["a defect"], _reports);
    }

    private void Log(Exception exception, string? eventName = null)
    {
        using var log = new WebErrorLogger((what, _) => _reports.Add(what));
        log.Log(LogLevel.Error, new EventId(0, eventName), 0, exception, (_, e) => e!.Message);
    }
}
