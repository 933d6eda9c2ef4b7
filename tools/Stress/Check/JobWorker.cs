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
}

internal sealed record CheckedJob(int Number, JobFate Fate);

/// <summary>
/// An application with a queue's worker and a projection. Each completion and each applied event leaves a key of its
/// own, so a repetition shows.
/// </summary>
internal sealed class JobWorker : IJobHandler<CheckedJob>, IProjectionHandler
{
    public const string Tag = "checked";

    public static TikvQueue<CheckedJob> Queue { get; } = new("checked");

    public static TupleKey Completions { get; } = new("completed");

    public static TupleKey AppliedEvents { get; } = new("applied");

    public static Task RunAsync(string endpoints, CancellationToken cancellation)
    {
        var builder = Microsoft.Extensions.Hosting.Host.CreateEmptyApplicationBuilder(null);
        var lease = TimeSpan.FromSeconds(6);
        builder
            .Services.AddTikvClient(endpoints)
            .Configure<TikvLockOptions>(options => options.LeaseDuration = lease)
            .AddAkka("worker", akka => akka.WithTikvPersistence())
            .AddTikvProjection<JobWorker>(Tag, Tag)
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
        await job.CompleteAsync(WriteAsync, options: null, cancellationToken);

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
