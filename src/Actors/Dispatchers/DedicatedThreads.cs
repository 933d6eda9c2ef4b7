using Akka.Configuration;
using Akka.Dispatch;

namespace TiKvActors.Actors.Dispatchers;

/// <summary>
/// A fixed pool of threads for one dispatcher, whose actors may block on disk I/O. To use it, set this type as
/// <c>executor</c> in the dispatcher's settings, and the number of threads as <c>threads</c>. <c>threads-per-core</c>
/// allows more on a large machine. Threads start when they are needed, and idle ones sleep. The threads of Akka.NET's
/// own pool (<c>fork-join-executor</c>) spin while they wait for work, which costs more than the work itself if several
/// nodes share a machine.
/// </summary>
internal sealed class DedicatedThreads(Config config, IDispatcherPrerequisites prerequisites)
    : ExecutorServiceConfigurator(config, prerequisites)
{
    public override ExecutorService Produce(string id)
    {
        var forCores = Config.GetInt("threads-per-core", 0) * Environment.ProcessorCount;
        return new Executor(id, Math.Max(Config.GetInt("threads"), forCores));
    }

    private sealed class Executor(string id, int threads) : ExecutorService(id)
    {
        private readonly object _lock = new();
        private readonly Queue<IRunnable> _work = new();
        private int _started;
        private int _idle;
        private bool _isShutDown;

        /// <exception cref="RejectedExecutionException">
        /// The executor is shut down. The dispatcher then creates a new one.
        /// </exception>
        public override void Execute(IRunnable run)
        {
            lock (_lock)
            {
                if (_isShutDown)
                    throw new RejectedExecutionException($"the threads of {Id} have been shut down");
                _work.Enqueue(run);
                // A woken thread counts as idle until it has the lock. The work item for which it was woken is still in
                // the queue until then.
                if (_work.Count > _idle && _started < threads)
                    StartThread();
                else if (_idle > 0)
                    Monitor.Pulse(_lock);
            }
        }

        /// <summary>Stops accepting work. The threads exit when the queue is empty.</summary>
        public override void Shutdown()
        {
            lock (_lock)
            {
                _isShutDown = true;
                Monitor.PulseAll(_lock);
            }
        }

        private void StartThread()
        {
            _started++;
            new Thread(Serve) { IsBackground = true, Name = Id }.Start();
        }

        private void Serve()
        {
            while (Next() is { } run)
                run.Run();
        }

        /// <returns>The next work item; null when the executor is shut down and the queue is empty.</returns>
        private IRunnable? Next()
        {
            lock (_lock)
            {
                while (true)
                {
                    if (_work.TryDequeue(out var run))
                        return run;
                    if (_isShutDown)
                        return null;
                    _idle++;
                    Monitor.Wait(_lock);
                    _idle--;
                }
            }
        }
    }
}
