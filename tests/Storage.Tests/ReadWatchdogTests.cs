using TiKvActors.Storage.Engines;

namespace TiKvActors.Storage.Tests;

public class ReadWatchdogTests
{
    [Fact]
    public void Only_a_read_that_is_seen_repeatedly_has_an_age()
    {
        using var watchdog = new ReadWatchdog();
        using (watchdog.Enter())
            Assert.Equal(0, AgeAt(1));
        using (watchdog.Enter())
            Assert.Equal([0, 1, 2], new[] { AgeAt(2), AgeAt(3), AgeAt(4) });
        Assert.Equal([0, 0], new[] { AgeAt(5), AgeAt(6) });

        int AgeAt(int seconds) => watchdog.OldestRead(TimeSpan.FromSeconds(seconds)).Seconds;
    }
}
