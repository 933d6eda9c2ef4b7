using System.Diagnostics;
using Akka.Hosting;
using Akka.Persistence.Query;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client;
using TiKvActors.Client.Locks;
using TiKvActors.Persistence;

namespace TiKvActors.Stress.Check;

/// <summary>What the handler of a checked job does.</summary>
internal enum JobFate
{
    Succeed,
    FailOnce,
    Throw,
    KillProcess,

    /// <summary>Appends its number to the list of its sequence.</summary>
    Append,

    /// <summary>Is an occurrence of a recurring job.</summary>
    Recur,
}

internal sealed record CheckedJob(int Number, JobFate Fate);

/// <summary>
/// An application with a queue's worker and a projection. Each completion and each applied event leaves a key of its
/// own, so a repetition shows.
/// </summary>
internal sealed class JobWorker : IJobHandler<CheckedJob>, IProjectionHandler
{
    public const string Tag = "checked";
    public const int Sequences = 3;

    public static TikvQueue<CheckedJob> Queue { get; } = new("checked");

    public static TupleKey Completions { get; } = new("completed");

    /// <summary>Has the id of each occurrence.</summary>
    public static TupleKey Occurrences { get; } = new("occurred");

    public static TupleKey AppliedEvents { get; } = new("applied");

    /// <summary>Returns the key whose value has the numbers of a sequence's jobs, as they were completed.</summary>
    public static TupleKey ListOf(int number) => new("sequence", number % Sequences);

    public static Task RunAsync(string endpoints, CancellationToken cancellation)
    {
        var builder = Microsoft.Extensions.Hosting.Host.CreateEmptyApplicationBuilder(null);
        var lease = TimeSpan.FromSeconds(6);
        builder
            .Services.AddTikvClient(endpoints)
            .Configure<TikvLockOptions>(options => options.LeaseDuration = lease)
            .AddAkka("worker", akka => akka.WithTikvPersistence())
            .AddTikvProjection<JobWorker>(Tag, Tag)
            .AddTikvRecurringJob(Queue, "tick", "*/2 * * * * *", TimeZoneInfo.Utc, new CheckedJob(0, JobFate.Recur))
            .AddTikvWorker<CheckedJob, JobWorker>(Queue, options =>
            {
                options.Concurrency = 32;
                options.LeaseDuration = lease;
                options.MaxAttempts = 6;
                options.RetryDelay = TimeSpan.FromMilliseconds(500);
            });
        return builder.Build().RunAsync(cancellation);
    }

    public async Task HandleAsync(TikvJob<CheckedJob> job, CancellationToken cancellationToken)
    {
        if (job.Value.Fate == JobFate.KillProcess)
            Process.GetCurrentProcess().Kill();
        await job.CompleteAsync(
            job.Value.Fate switch
            {
                JobFate.Append => AppendAsync,
                JobFate.Recur => transaction =>
                    transaction.PutAsync(Occurrences.Append(job.Id, Guid.NewGuid()), "", cancellationToken),
                _ => WriteAsync,
            },
            options: null,
            cancellationToken
        );

        async Task AppendAsync(ITransaction transaction)
        {
            if (job is { Attempt: 1, Value.Number: var number } && number % 20 == 0)
                throw new InvalidOperationException("made to fail");
            var key = ListOf(job.Value.Number);
            var list = await transaction.GetStringAsync(key, cancellationToken);
            await transaction.PutAsync(key, $"{list}{job.Value.Number} ", cancellationToken);
        }

        async Task WriteAsync(ITransaction transaction)
        {
            await transaction.PutAsync(Completions.Append(job.Value.Number, Guid.NewGuid()), "", cancellationToken);
            if (job.Value.Fate == JobFate.Throw || job is { Value.Fate: JobFate.FailOnce, Attempt: 1 })
                throw new InvalidOperationException("made to fail");
        }
    }

    public Task HandleAsync(ITransaction transaction, EventEnvelope envelope, CancellationToken cancellationToken) =>
        transaction.PutAsync(AppliedEvents.Append((int)envelope.Event, Guid.NewGuid()), "", cancellationToken);

    public Task<int> ClearAsync(ITransaction transaction, CancellationToken cancellationToken)
    {
        var (start, end) = KeyRange.Prefix(AppliedEvents);
        return transaction.DeleteRangeAsync(start, end, cancellationToken);
    }
}
