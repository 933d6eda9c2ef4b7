using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Persistence.Plugins;

namespace TiKvActors.Persistence.Projections;

/// <summary>Gives events to a handler in one transaction, after it has fetched their reads. Not thread-safe.</summary>
internal sealed class EventBatch(
    IndexedEvent[] events,
    TikvProjectionOptions options,
    EntityReads reads,
    TimeProvider time
)
{
    public const string DeletedRemedy = "if the read model is right without deleted events, set SkipsDeletedEvents";

    /// <summary>No further event begins after this time, so that a slow handler's transactions stay short.</summary>
    private static readonly TimeSpan _maxTime = TimeSpan.FromSeconds(1);

    /// <summary>The number of events that the latest attempt has finished; at least one, if it has returned.</summary>
    public int Handled { get; private set; }

    public async Task HandleAsync(ITransaction transaction, IProjectionHandler handler, CancellationToken cancellation)
    {
        Handled = 0;
        var layered = ReaderHandle.Open(transaction).Transaction!;
        var envelopes = Array.ConvertAll(events, entry => entry.ReadEvents().ToList());
        var predicted = reads.Predict(events.Select(entry => entry.Pointer.PersistenceId));
        await layered.PrefetchAsync(predicted, cancellation).ConfigureAwait(false);
        await handler
            .PrefetchAsync(transaction.WithoutValidation(), [.. envelopes.SelectMany(own => own)], cancellation)
            .ConfigureAwait(false);
        var began = time.GetTimestamp();
        do
        {
            if (events[Handled].IsDeleted && !options.SkipsDeletedEvents)
                throw new InvalidOperationException($"it was deleted: {DeletedRemedy}");
            var read = new List<ByteString>();
            layered.OnGet = read.Add;
            foreach (var envelope in envelopes[Handled])
                await handler.HandleAsync(transaction, envelope, cancellation).ConfigureAwait(false);
            layered.OnGet = null;
            reads.Remember(events[Handled].Pointer.PersistenceId, read);
            Handled++;
        } while (Handled < events.Length && time.GetElapsedTime(began) < _maxTime);
    }
}
