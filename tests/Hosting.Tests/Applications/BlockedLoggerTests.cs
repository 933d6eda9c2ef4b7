using Microsoft.Extensions.Logging;

namespace TiKvActors.Hosting.Tests.Applications;

[Trait("Tier", "Full")]
public sealed class BlockedLoggerTests
{
    [Fact]
    public async Task Node_starts_serves_and_stops_while_a_logging_provider_blocks()
    {
        using var application = new TestApplication();
        using var loggers = LoggerFactory.Create(logging => logging.AddProvider(application));
        application.LogIsOpen.Reset();

        var cluster = await TikvTestCluster.StartAsync(new() { Nodes = 1, LoggerFactory = loggers });
        var system = cluster.Nodes[0].System;
        await cluster.Client.Raw.PutAsync("key", "value");
        await cluster.DisposeAsync().AsTask().WaitAsync(TestApplication.Timeout);

        Assert.True(system.WhenTerminated.IsCompleted);
        application.LogIsOpen.Set();
        await Eventually.TrueAsync(() => application.Log.Any(entry => entry.Id == 101), "the buffered messages");
    }
}
