using TiKvActors.Client.Queues;

namespace TiKvActors.Client.Tests.Queues;

/// <summary>Empties a queue without threads, and so in virtual time.</summary>
internal static class QueueDrain
{
    /// <summary>Claims and completes all jobs that are not running or dead, and returns them in that order.</summary>
    public static async Task<List<JobRecord>> DrainAsync<T>(this TikvQueue<T> queue, ITransactionClient client)
        where T : notnull
    {
        var jobs = new List<JobRecord>();
        await queue.Store.Keys.AdmitArrivalsAsync(client, default);
        while (await NewClaim().RunAsync(client, () => 10) is { UntilNext: { } pause } claim)
        {
            Assert.DoesNotContain(false, await queue.Store.CompleteAllAsync(client, claim.Jobs));
            jobs.AddRange(claim.Jobs);
            await Task.Delay(pause, ReaderHandle.Open(client).Context.Time);
        }

        var status = await queue.GetStatusAsync(client);
        Assert.Equal(new QueueStatus(0, null, 0, 0, status.DeadLetters), status);
        return jobs;

        JobClaim NewClaim() => new(queue.Store.Table, TimeSpan.FromSeconds(30), default) { IgnoresTime = true };
    }
}
