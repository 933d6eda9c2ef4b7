using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using Akka.Actor;
using Akka.Configuration;
using Akka.Dispatch;

namespace TiKvActors.Actors.Dispatchers;

/// <summary>
/// The threads that several dispatchers of an actor system share, for actors that don't block. A write passes through
/// about twenty actors, and waking a thread for each of them would cost more than their work. So a running thread also
/// does the work that comes up meanwhile, and another one wakes only if too much is waiting
/// (<see cref="SharedWorkQueue"/>). To use them, set this type as <c>executor</c> in the dispatchers' settings. With
/// <c>gathers = on</c>, the dispatcher's actors let a few others run first, so that they find more messages to handle
/// together.
/// </summary>
internal sealed class SharedThreads(Config config, IDispatcherPrerequisites prerequisites)
    : ExecutorServiceConfigurator(config, prerequisites)
{
    /// <summary>The most work items that a guest runs before it hands over to a shared thread.</summary>
    private const int MaxGuestItems = 4;

    private static readonly TimeSpan IdleTimeout = TimeSpan.FromSeconds(10);

    private static readonly ConditionalWeakTable<ActorSystem, Threads> _systems = [];

    public override ExecutorService Produce(string id) =>
        new Executor(
            id,
            Config.GetBoolean("gathers"),
            _systems.GetValue(Prerequisites.Settings.System, _ => new Threads())
        );

    /// <summary>
    /// Sends a request to an actor. If all shared threads sleep, a calling thread of the pool stands in for one, for a
    /// few work items. A request that waits for nothing is then answered without a thread switch.
    /// </summary>
    /// <param name="response">Completed by the response. Its continuations must be asynchronous.</param>
    public static void SendAsGuest(ActorSystem system, Action send, Task response)
    {
        var isPlainThread =
            Thread.CurrentThread.IsThreadPoolThread
            && SynchronizationContext.Current is null
            && TaskScheduler.Current == TaskScheduler.Default
            && RuntimeHelpers.TryEnsureSufficientExecutionStack();
        if (!isPlainThread || !_systems.TryGetValue(system, out var threads) || !threads.TryRunGuest(send, response))
            send();
    }

    private sealed class Executor(string id, bool gathers, Threads threads) : ExecutorService(id)
    {
        private volatile bool _isShutDown;

        /// <exception cref="RejectedExecutionException">
        /// The executor is shut down. The dispatcher then creates a new one.
        /// </exception>
        public override void Execute(IRunnable run)
        {
            if (_isShutDown)
                throw new RejectedExecutionException($"the executor of {Id} has been shut down");
            threads.Execute(run, gathers);
        }

        public override void Shutdown() => _isShutDown = true;
    }

    [SuppressMessage(
        "Design",
        "CA1001",
        Justification = "Threads may outlive their actor system, so the garbage collector releases the semaphore."
    )]
    private sealed class Threads
    {
        private readonly Lock _lock = new();
        private readonly SharedWorkQueue _work = new(Math.Max(2, Environment.ProcessorCount));

        /// <summary>
        /// Released outside the lock: a woken thread often takes the core of the one that woke it, and would then wait
        /// for its lock.
        /// </summary>
        private readonly Semaphore _wakeUps = new(0, int.MaxValue);

        /// <summary>The number of threads that run, including those that are about to be started or woken.</summary>
        private int _running;

        private int _sleeping;

        /// <summary>The execution context of a new thread; null until one has started.</summary>
        private volatile ExecutionContext? _emptyContext;

        public void Execute(IRunnable run, bool gathers)
        {
            bool wakes;
            lock (_lock)
            {
                if (!_work.Add(run, gathers, _running, Environment.TickCount64))
                    return;
                _running++;
                wakes = TryRemoveSleeper();
            }

            WakeOrStart(wakes);
        }

        /// <returns>False if nothing was sent.</returns>
        public bool TryRunGuest(Action send, Task response)
        {
            if (_emptyContext is not { } context || !TryEnter())
                return false;
            try
            {
                send();
                // Actors must not inherit the caller's async-local values, such as its span.
                for (var i = 0; i < MaxGuestItems && !response.IsCompleted && Take() is { } run; i++)
                    ExecutionContext.Run(context, static item => ((IRunnable)item!).Run(), run);
                return true;
            }
            finally
            {
                Leave();
            }
        }

        private bool TryEnter()
        {
            lock (_lock)
            {
                if (!_work.AdmitGuest(_running, Environment.TickCount64))
                    return false;
                _running++;
                return true;
            }
        }

        private IRunnable? Take()
        {
            lock (_lock)
                return _work.Take(Environment.TickCount64);
        }

        /// <summary>Ends a guest's turn. If work is left, a shared thread takes its place.</summary>
        private void Leave()
        {
            bool wakes;
            lock (_lock)
            {
                if (_work.IsEmpty)
                {
                    _running--;
                    return;
                }

                wakes = TryRemoveSleeper();
            }

            WakeOrStart(wakes);
        }

        private void WakeOrStart(bool wakes)
        {
            if (wakes)
                _wakeUps.Release();
            else
                new Thread(Serve) { IsBackground = true, Name = "tikv.actors" }.UnsafeStart();
        }

        private void Serve()
        {
            _emptyContext = ExecutionContext.Capture();
            do
            {
                while (Next() is { } run)
                    run.Run();
            } while (Sleep());
        }

        /// <returns>The next work item; null if none. The thread then counts as sleeping.</returns>
        private IRunnable? Next()
        {
            lock (_lock)
            {
                if (_work.Take(Environment.TickCount64) is { } run)
                    return run;
                _running--;
                _sleeping++;
                return null;
            }
        }

        /// <returns>False if no work has come for a while, so that the thread exits.</returns>
        private bool Sleep()
        {
            while (!_wakeUps.WaitOne(IdleTimeout))
            {
                // If no thread counts as sleeping any more, a wake-up for this one is in flight.
                lock (_lock)
                {
                    if (TryRemoveSleeper())
                        return false;
                }
            }

            return true;
        }

        private bool TryRemoveSleeper()
        {
            if (_sleeping == 0)
                return false;
            _sleeping--;
            return true;
        }
    }
}
