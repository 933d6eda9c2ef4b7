namespace TiKvActors.Regions.Stores;

/// <summary>
/// Assigns the jobs of several tenants to workers. A worker that becomes free serves the tenant with the fewest running
/// jobs, and such tenants take turns. A job can't be preempted, so there are spare workers for tenants without a
/// running job. Not thread-safe.
/// </summary>
/// <param name="workers">The number of workers without the spare ones. One tenant can occupy at most this many.</param>
internal sealed class FairScheduler<TTenant, TJob>(int workers, int spareWorkers)
    where TTenant : struct
    where TJob : class
{
    private readonly Stack<int> _idleWorkers = new(Enumerable.Range(0, workers + spareWorkers).Reverse());
    private readonly TTenant[] _tenantOfWorker = new TTenant[workers + spareWorkers];
    private readonly Dictionary<TTenant, int> _runningJobs = [];
    private readonly Dictionary<TTenant, Queue<TJob>> _waitingJobs = [];

    /// <summary>The tenants with waiting jobs, in the order of their turns.</summary>
    private readonly LinkedList<TTenant> _turns = [];

    /// <returns>The worker that must run the job now; null if the job waits.</returns>
    public int? Add(TTenant tenant, TJob job)
    {
        if (CanStart(tenant))
            return Start(tenant);
        Enqueue(tenant, job);
        return null;
    }

    /// <summary>Ends a worker's job.</summary>
    /// <param name="rest">What remains of the job; null if nothing. It follows the tenant's waiting jobs.</param>
    /// <returns>The job that the same worker must run next; null if it is idle.</returns>
    public TJob? Finish(int worker, TJob? rest)
    {
        var tenant = _tenantOfWorker[worker];
        _idleWorkers.Push(worker);
        _runningJobs[tenant]--;
        if (_runningJobs[tenant] == 0)
            _runningJobs.Remove(tenant);
        if (rest is not null)
            Enqueue(tenant, rest);

        if (FindNextTurn() is not { } turn || !CanStart(turn.Value))
            return null;
        Start(turn.Value);
        return Dequeue(turn);
    }

    /// <summary>Removes and returns all waiting jobs.</summary>
    public List<TJob> RemoveWaiting()
    {
        List<TJob> jobs = [.. _waitingJobs.Values.SelectMany(queue => queue)];
        _waitingJobs.Clear();
        _turns.Clear();
        return jobs;
    }

    private bool CanStart(TTenant tenant) => _idleWorkers.Count > (_runningJobs.ContainsKey(tenant) ? spareWorkers : 0);

    private int Start(TTenant tenant)
    {
        var worker = _idleWorkers.Pop();
        _tenantOfWorker[worker] = tenant;
        _runningJobs[tenant] = _runningJobs.GetValueOrDefault(tenant) + 1;
        return worker;
    }

    private void Enqueue(TTenant tenant, TJob job)
    {
        if (!_waitingJobs.TryGetValue(tenant, out var queue))
        {
            queue = new Queue<TJob>();
            _waitingJobs.Add(tenant, queue);
            _turns.AddLast(tenant);
        }

        queue.Enqueue(job);
    }

    private TJob Dequeue(LinkedListNode<TTenant> turn)
    {
        var queue = _waitingJobs[turn.Value];
        var job = queue.Dequeue();
        _turns.Remove(turn);
        if (queue.Count > 0)
            _turns.AddLast(turn);
        else
            _waitingJobs.Remove(turn.Value);
        return job;
    }

    /// <summary>The search ends at a tenant without a running job, so it passes at most one for each worker.</summary>
    private LinkedListNode<TTenant>? FindNextTurn()
    {
        LinkedListNode<TTenant>? next = null;
        var fewest = int.MaxValue;
        for (var turn = _turns.First; turn is not null && fewest > 0; turn = turn.Next)
        {
            var running = _runningJobs.GetValueOrDefault(turn.Value);
            if (running < fewest)
            {
                fewest = running;
                next = turn;
            }
        }

        return next;
    }
}
