using Akka.Actor;
using Akka.Dispatch;
using TiKvActors.Actors.Dispatchers;

namespace TiKvActors.Actors.Tests.Dispatchers;

public sealed class SharedThreadsTests
{
    private readonly SharedWorkQueue _work = new(maxThreads: 3);

    [Fact]
    public void The_running_thread_does_the_work_that_comes_up()
    {
        Assert.True(_work.Add(new Named("first"), gathers: false, running: 0, now: 1000));
        _work.Take(1001);
        for (var i = 0; i < 8; i++)
            Assert.False(_work.Add(new Named("next"), gathers: false, running: 1, now: 1002));
    }

    [Fact]
    public void Another_thread_helps_if_much_work_waits()
    {
        _work.Take(1000);
        var helpers = Enumerable
            .Range(0, 17)
            .Select(i => _work.Add(new Named($"{i}"), gathers: i % 2 == 0, running: i <= 8 ? 1 : 2, now: 1000));
        Assert.Equal([8, 16], helpers.Select((helps, i) => (helps, i)).Where(h => h.helps).Select(h => h.i));
    }

    [Fact]
    public void Another_thread_helps_if_the_running_ones_take_no_work()
    {
        _work.Take(1000);
        Assert.False(_work.Add(new Named("first"), gathers: false, running: 1, now: 1009));
        Assert.True(_work.Add(new Named("second"), gathers: false, running: 1, now: 1010));
        // The thread that was asked for gets the same time.
        Assert.False(_work.Add(new Named("third"), gathers: false, running: 2, now: 1011));
    }

    [Fact]
    public void More_threads_than_useful_run_only_if_all_have_long_work_or_are_blocked()
    {
        _work.Take(990);
        for (var i = 0; i < 100; i++)
            Assert.False(_work.Add(new Named($"{i}"), gathers: false, running: 3, now: 999));
        Assert.True(_work.Add(new Named("behind long work"), gathers: false, running: 3, now: 1000));
        Assert.False(_work.Add(new Named("at the limit"), gathers: false, running: 6, now: 1999));
        Assert.True(_work.Add(new Named("last"), gathers: false, running: 6, now: 2000));
    }

    [Fact]
    public void Other_work_overtakes_gathering_work_up_to_16_times()
    {
        _work.Add(new Named("gathering"), gathers: true, running: 1, now: 0);
        for (var i = 1; i <= 20; i++)
            _work.Add(new Named($"{i}"), gathers: false, running: 1, now: 0);
        var order = Enumerable.Range(0, 21).Select(_ => _work.Take(0)!.ToString()).ToList();
        Assert.Equal([.. Enumerable.Range(1, 16).Select(i => $"{i}"), "gathering", "17", "18", "19", "20"], order);
        Assert.Null(_work.Take(0));
    }

    [Fact]
    public async Task Blocked_actors_do_not_stop_the_others()
    {
        using var system = ActorSystem.Create(
            "threads",
            $$"""
            shared { executor = "{{typeof(SharedThreads).AssemblyQualifiedName}}", gathers = off }
            """
        );
        var dispatcher = system.Dispatchers.Lookup("shared");
        using var release = new ManualResetEventSlim();
        for (var i = 0; i < (2 * Environment.ProcessorCount) + 2; i++)
            dispatcher.Schedule(release.Wait);
        // Each attempt represents a message that arrives later.
        var isDone = false;
        await Eventually.TrueAsync(
            () =>
            {
                dispatcher.Schedule(() => Volatile.Write(ref isDone, true));
                return Volatile.Read(ref isDone);
            },
            "another thread does the work"
        );
        release.Set();
    }

    [Fact]
    public void Guest_is_refused_while_a_thread_runs_and_once_in_32_times()
    {
        Assert.False(_work.AdmitGuest(running: 1, now: 0));
        Assert.Equal(62, Enumerable.Range(0, 64).Count(_ => _work.AdmitGuest(running: 0, now: 0)));
    }

    [Fact]
    public async Task Guest_runs_work_without_its_context_and_hands_the_rest_over()
    {
        using var system = ActorSystem.Create(
            "guests",
            $$"""
            shared { executor = "{{typeof(SharedThreads).AssemblyQualifiedName}}", gathers = off }
            """
        );
        var dispatcher = system.Dispatchers.Lookup("shared");
        var local = new AsyncLocal<string> { Value = "of the caller" };
        await Eventually.TrueAsync(() => Task.Run(IsRunByGuestAsync), "a guest runs the work");

        async Task<bool> IsRunByGuestAsync()
        {
            var response = new TaskCompletionSource<(bool, string?)>(
                TaskCreationOptions.RunContinuationsAsynchronously
            );
            var rest = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            SharedThreads.SendAsGuest(system, Send, response.Task);
            var (isGuest, value) = await response.Task;
            Assert.Null(value);
            await rest.Task.WaitAsync(TimeSpan.FromSeconds(60));
            return isGuest;

            void Send()
            {
                dispatcher.Schedule(() => response.SetResult((Thread.CurrentThread.IsThreadPoolThread, local.Value)));
                dispatcher.Schedule(rest.SetResult);
            }
        }
    }

    private sealed class Named(string name) : IRunnable
    {
        public void Run() => throw new NotSupportedException();

        public void Execute() => throw new NotSupportedException();

        public override string ToString() => name;
    }
}
