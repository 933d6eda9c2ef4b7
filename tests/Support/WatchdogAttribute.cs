using System.Collections.Concurrent;
using System.Diagnostics;
using System.Reflection;
using Xunit.v3;

namespace TiKvActors.Support;

/// <summary>Ends the process if no test has begun or ended for a long time, and names the tests that hang.</summary>
public sealed class WatchdogAttribute : BeforeAfterTestAttribute
{
    public static readonly TimeSpan Limit = TimeSpan.FromMinutes(Tier.IsFull ? 20 : 10);

    private static readonly ConcurrentDictionary<IXunitTest, string> _running = [];

    private static readonly Timer _timer = new(_ =>
    {
        if (!Debugger.IsAttached)
            Environment.FailFast($"no test has ended for {Limit}; running: {string.Join(", ", _running.Values)}");
    });

    public override void Before(MethodInfo method, IXunitTest test)
    {
        _running[test] = test.TestDisplayName;
        _timer.Change(Limit, Timeout.InfiniteTimeSpan);
    }

    public override void After(MethodInfo method, IXunitTest test)
    {
        _running.TryRemove(test, out _);
        _timer.Change(Limit, Timeout.InfiniteTimeSpan);
    }
}
