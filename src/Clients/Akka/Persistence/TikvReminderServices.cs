using Akka.Actor;
using Akka.Hosting;
using Microsoft.Extensions.DependencyInjection;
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
    /// <typeparam name="TKey">The key of the actor in Akka.Hosting's registry.</typeparam>
    /// <inheritdoc cref="TikvQueueServices.AddTikvWorker" path="/param[@name='clientName']|/returns"/>
    public static IServiceCollection AddTikvReminders<TMessage, TKey>(
        this IServiceCollection services,
        TikvQueue<TMessage> queue,
        Action<TikvWorkerOptions>? configure = null,
        string? clientName = null
    )
        where TMessage : notnull =>
        services.AddTikvWorker<TMessage, ReminderSender<TMessage, TKey>>(queue, configure, clientName);

    private sealed class ReminderSender<TMessage, TKey>(IReadOnlyActorRegistry actors) : IJobHandler<TMessage>
        where TMessage : notnull
    {
        public async Task HandleAsync(TikvJob<TMessage> job, CancellationToken cancellationToken)
        {
            var response = await actors
                .Get<TKey>()
                .Ask<object>(job.Value, _responseTimeout, cancellationToken)
                .ConfigureAwait(false);
            if (response is Status.Failure failure)
                throw new InvalidOperationException($"the actor has failed: {failure.Cause?.Message}", failure.Cause);
        }
    }
}
