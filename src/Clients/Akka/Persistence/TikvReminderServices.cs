using Akka.Actor;
using Akka.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client;

namespace TiKvActors.Persistence;

/// <summary>Adds durable reminders for actors to an application's services.</summary>
public static class TikvReminderServices
{
    private static readonly TimeSpan _responseTimeout = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Adds a worker that sends each job of a queue to an actor, usually a shard region. The job is completed when the
    /// receiver responds. After ten seconds without a response, or a <see cref="Status.Failure"/>, the attempt has
    /// failed. So a reminder may arrive more than once.
    /// </summary>
    /// <typeparam name="TMessage">The class of the jobs. The actor system must be able to serialize it too.</typeparam>
    /// <typeparam name="TKey">The actor's key in Akka.Hosting's registry. The start fails without it.</typeparam>
    /// <inheritdoc cref="TikvQueueServices.AddTikvWorker" path="/param[@name='clientName']|/returns"/>
    public static IServiceCollection AddTikvReminders<TMessage, TKey>(
        this IServiceCollection services,
        TikvQueue<TMessage> queue,
        Action<TikvWorkerOptions>? configure = null,
        string? clientName = null
    )
        where TMessage : notnull =>
        services
            .AddHostedService<RegistryCheck<TKey>>()
            .AddTikvWorker<TMessage, ReminderSender<TMessage, TKey>>(queue, configure, clientName);

    private sealed class ReminderSender<TMessage, TKey>(IReadOnlyActorRegistry actors) : IJobHandler<TMessage>
        where TMessage : notnull
    {
        public async Task HandleAsync(TikvJob<TMessage> job, CancellationToken cancellationToken)
        {
            object response;
            try
            {
                response = await actors
                    .Get<TKey>()
                    .Ask<object>(job.Value, _responseTimeout, cancellationToken)
                    .ConfigureAwait(false);
            }
            catch (AskTimeoutException e)
            {
                throw new TimeoutException(
                    $"{typeof(TKey).Name} has not responded to the reminder {typeof(TMessage).Name} in time: the "
                        + "message extractor must know it, and the entity must respond to its Sender",
                    e
                );
            }

            if (response is Status.Failure failure)
                throw new InvalidOperationException($"the actor has failed: {failure.Cause?.Message}", failure.Cause);
        }
    }

    /// <summary>Stops the start if the key is wrong. Otherwise that would show only when a reminder is due.</summary>
    private sealed class RegistryCheck<TKey>(IReadOnlyActorRegistry actors) : IHostedLifecycleService
    {
        public Task StartedAsync(CancellationToken cancellationToken) =>
            actors.TryGet<TKey>(out _)
                ? Task.CompletedTask
                : throw new InvalidOperationException(
                    $"AddTikvReminders finds no actor with the key {typeof(TKey).Name}: name that of WithShardRegion"
                );

        public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
