using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;
using TiKvActors.Client.Queues;
using TiKvActors.Client.Services;

namespace TiKvActors.Client;

/// <summary>Adds the workers of queues to an application's services.</summary>
public static class TikvQueueServices
{
    /// <summary>
    /// Runs a queue's jobs while the application runs. Any number of processes can do so. The application doesn't start
    /// if it has no client, or if an option is out of its range.
    /// </summary>
    /// <typeparam name="T">The class of the jobs.</typeparam>
    /// <typeparam name="THandler">Added as a scoped service, unless it is a service already.</typeparam>
    /// <param name="clientName">
    /// The name of a keyed client. Null: the client of <c>AddTikvClient</c> or <c>AddTikvNode</c>.
    /// </param>
    /// <returns><paramref name="services"/>.</returns>
    public static IServiceCollection AddTikvWorker<
        T,
        [DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors)] THandler
    >(
        this IServiceCollection services,
        TikvQueue<T> queue,
        Action<TikvWorkerOptions>? configure = null,
        string? clientName = null
    )
        where T : notnull
        where THandler : class, IJobHandler<T>
    {
        ArgumentNullException.ThrowIfNull(queue);
        services.TryAddScoped<THandler>();
        return BackgroundLoops.Add(services, provider =>
        {
            var options = new TikvWorkerOptions();
            configure?.Invoke(options);
            options.Validate();
            var client = provider.GetTikvClient(clientName);
            return new QueueWorker(
                client,
                new(client.Transactions, queue.Store, options, HandleAsync, LogOf(provider))
            );

            async Task<TimeSpan?> HandleAsync(JobAttempt attempt, CancellationToken cancellation)
            {
                var job = new TikvJob<T>(attempt, queue.Read(attempt.Job, client.Transactions.Serializer));
                var scope = provider.CreateAsyncScope();
                await using var disposal = scope.ConfigureAwait(false);
                var handler = scope.ServiceProvider.GetRequiredService<THandler>();
                await handler.HandleAsync(job, cancellation).ConfigureAwait(false);
                return job.SnoozedFor;
            }
        });
    }

    /// <summary>
    /// Enqueues a job at each occurrence of a schedule while the application runs, once across all its instances.
    /// Its jobs never overlap. Occurrences that find one running, no instance or no worker become one job. A changed
    /// expression applies from the start of its first instance on.
    /// </summary>
    /// <param name="name">Identifies the schedule in its queue. A job's id is this name, an @ and its time.</param>
    /// <param name="cron">Minute, hour, day of the month, month and day of the week, or seconds and those five.</param>
    /// <param name="zone">The time zone of the expression.</param>
    /// <inheritdoc cref="AddTikvWorker" path="/param[@name='clientName']|/returns"/>
    /// <exception cref="ArgumentException">
    /// The expression is invalid, or has plain values for both the day of the month and the day of the week.
    /// </exception>
    public static IServiceCollection AddTikvRecurringJob<T>(
        this IServiceCollection services,
        TikvQueue<T> queue,
        string name,
        string cron,
        TimeZoneInfo zone,
        T job,
        string? clientName = null
    )
        where T : notnull
    {
        ArgumentNullException.ThrowIfNull(queue);
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        ArgumentNullException.ThrowIfNull(zone);
        ArgumentNullException.ThrowIfNull(job);
        var recurring = new RecurringJob<T>(queue, name, cron, zone, job);
        return BackgroundLoops.Add(services, provider =>
            recurring.ToLoop(provider.GetTikvClient(clientName).Transactions, LogOf(provider))
        );
    }

    private static ILogger LogOf(IServiceProvider provider) =>
        provider.GetRequiredService<ILoggerFactory>().CreateLogger("TiKvActors.Client.Queues");
}
