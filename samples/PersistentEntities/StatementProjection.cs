using Akka.Actor;
using Akka.Persistence.Query;
using Akka.Streams;
using Akka.Streams.Dsl;
using TiKvActors.Client;
using TiKvActors.Client.Locks;
using TiKvActors.Persistence;

/// <summary>
/// Appends each deposit to its account's statement, exactly once: the statements and the offset change in one
/// transaction. The election only keeps the three nodes from doing the same work.
/// </summary>
internal sealed class StatementProjection(
    ActorSystem system,
    ITikvClient tikv,
    TikvLockProvider locks,
    ILogger<StatementProjection> log
) : BackgroundService
{
    public const string Prefix = "statements/";

    private const string OffsetKey = "offsets/statements";

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        while (!stoppingToken.IsCancellationRequested)
        {
            try
            {
                await locks.CreateElection("statements").RunAsync((_, token) => ProjectAsync(token), stoppingToken);
            }
            catch (TikvException e) when (e.IsTransient || e is UndeterminedException)
            {
                log.LogWarning("The projection starts again from its stored offset: {Reason}", e.Message);
            }
        }
    }

    private async Task ProjectAsync(CancellationToken token)
    {
        var offset = await tikv.Transactions.GetObjectAsync<long>(OffsetKey, token);
        await system
            .ReadJournalFor<TikvReadJournal>(TikvReadJournal.Identifier)
            .EventsByTag(DepositTagger.Tag, Offset.Sequence(offset))
            .GroupedWithin(500, TimeSpan.FromMilliseconds(100))
            .Via(token.AsFlow<IEnumerable<EventEnvelope>>(cancelGracefully: true))
            .SelectAsync(1, events => tikv.Transactions.RunAsync(transaction => ApplyAsync(transaction, events)))
            .RunWith(Sink.Ignore<long>(), system);
    }

    /// <returns>The new offset.</returns>
    private static async Task<long> ApplyAsync(ITransaction transaction, IEnumerable<EventEnvelope> events)
    {
        // A commit of an earlier run may have arrived after this run read its offset.
        var offset = await transaction.GetObjectAsync<long>(OffsetKey);
        var accounts = events.Where(e => OffsetOf(e) > offset).GroupBy(e => Prefix + e.PersistenceId).ToList();
        var statements = await transaction.BatchGetObjectsAsync<int[]>([.. accounts.Select(account => account.Key)]);
        foreach (var (account, statement) in accounts.Zip(statements))
        {
            var amounts = account.Select(e => ((Deposited)e.Event).Amount);
            await transaction.PutObjectAsync<int[]>(account.Key, [.. statement ?? [], .. amounts]);
        }

        offset = Math.Max(offset, OffsetOf(events.Last()));
        await transaction.PutObjectAsync(OffsetKey, offset);
        return offset;

        static long OffsetOf(EventEnvelope envelope) => ((Sequence)envelope.Offset).Value;
    }
}
