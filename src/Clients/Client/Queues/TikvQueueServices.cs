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
            var log = provider.GetRequiredService<ILoggerFactory>().CreateLogger("TiKvActors.Client.Queues");
            return new QueueWorker(new WorkerContext(client, queue.Store, options, HandleAsync, log));

            async Task HandleAsync(JobAttempt attempt, CancellationToken cancellation)
            {
                var job = new TikvJob<T>(attempt, Read<T>(attempt.Job, client.Transactions.Serializer));
                var scope = provider.CreateAsyncScope();
                await using var disposal = scope.ConfigureAwait(false);
                var handler = scope.ServiceProvider.GetRequiredService<THandler>();
                await handler.HandleAsync(job, cancellation).ConfigureAwait(false);
            }
        });
    }

    /// <summary>Refuses a member that the class lacks: it was renamed, or is from a newer program.</summary>
    private static T Read<T>(JobRecord job, ITikvSerializer serializer)
    {
        var strict = (serializer as JsonTikvSerializer)?.Strict ?? serializer;
        try
        {
            return strict.Deserialize<T>(job.Value) ?? throw new InvalidDataException("it is null");
        }
        catch (Exception e)
        {
            throw new InvalidDataException(
                $"job {job.Id} cannot be read as {typeof(T).Name}: {e.Message.TrimEnd('.')}. "
                    + "If a newer program has enqueued it, upgrade this worker. If the class has changed, give a "
                    + "renamed member [JsonPropertyName], keep a removed one with [JsonIgnore], and don't require "
                    + "a new one",
                e
            );
        }
    }
}
