using TiKvActors.Regions.Stores;

namespace TiKvActors.Regions.Tests.Stores;

/// <summary>The first letter of a job names its tenant.</summary>
public sealed class FairSchedulerTests
{
    private readonly FairScheduler<char, string> _scheduler = new(workers: 4, spareWorkers: 1);

    [Fact]
    public void Spare_worker_serves_only_a_tenant_without_a_running_job()
    {
        Assert.Equal([0, 1, 2, 3, null, 4, null], Add("a1 a2 a3 a4 a5 b1 b2"));

        Assert.Equal("b2", _scheduler.Finish(4, rest: null));
        Assert.Null(_scheduler.Finish(4, rest: null));
        Assert.Equal(["a5"], _scheduler.RemoveWaiting());
    }

    [Fact]
    public void Busy_tenants_get_the_same_number_of_workers()
    {
        Add("a1 a2 a3 a4 a5 a6 a7 b1 b2 b3 b4");

        var next = Enumerable.Range(0, 5).Select(worker => _scheduler.Finish(worker, rest: null)).ToList();

        Assert.Equal([null, "b2", "a5", "a6", "b3"], next);
    }

    [Fact]
    public void Tenants_and_their_unfinished_jobs_take_turns()
    {
        Add("a1 a2 a3 a4 b1 c1 b2");
        List<string?> jobs = ["b1"];

        for (var i = 0; i < 4; i++)
            jobs.Add(_scheduler.Finish(4, rest: jobs[^1]));

        Assert.Equal(["b1", "c1", "b2", "c1", "b1"], jobs);
    }

    private List<int?> Add(string jobs) => [.. jobs.Split(' ').Select(job => _scheduler.Add(job[0], job))];
}
