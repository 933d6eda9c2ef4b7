using Akka.Actor;
using Akka.Persistence;
using Akka.Persistence.Journal;

internal interface IEntityCommand
{
    string Id { get; }
}

/// <param name="RequestId">Lets the account recognize a deposit that is sent again.</param>
internal sealed record Deposit(string Id, int Amount, Guid RequestId) : IEntityCommand;

internal sealed record GetDeposits(string Id) : IEntityCommand;

/// <summary>An account's state: its response to both commands, and its snapshot.</summary>
internal sealed record Deposits(int[] Amounts, Guid[] RequestIds);

internal sealed record Deposited(int Amount, Guid RequestId);

/// <summary>Stops an entity whose shard moves. Unlike a PoisonPill, it waits for the commands before it.</summary>
internal sealed record StopEntity;

internal sealed class DepositTagger : IWriteEventAdapter
{
    public const string Tag = "deposit";

    public string Manifest(object evt) => "";

    public object ToJournal(object evt) => new Tagged(evt, [Tag]);
}

/// <summary>A plain persistent actor, which knows nothing of the store.</summary>
internal sealed class Account : ReceivePersistentActor
{
    private const int EventsPerSnapshot = 3;

    private Deposits _state = new([], []);

    public Account(string id)
    {
        PersistenceId = id;
        Recover<SnapshotOffer>(offer => _state = (Deposits)offer.Snapshot);
        Recover<Deposited>(Apply);
        Command<GetDeposits>(_ => Sender.Tell(_state));
        Command<Deposit>(deposit => _state.RequestIds.Contains(deposit.RequestId), _ => Sender.Tell(_state));
        Command<Deposit>(deposit => Persist(new Deposited(deposit.Amount, deposit.RequestId), deposited =>
            {
                Apply(deposited);
                Sender.Tell(_state);
                if (LastSequenceNr % EventsPerSnapshot == 0)
                    SaveSnapshot(_state);
            }));
        Command<SaveSnapshotSuccess>(_ => { });
        Command<StopEntity>(_ => Context.Stop(Self));
    }

    public override string PersistenceId { get; }

    private void Apply(Deposited deposited) =>
        _state = new Deposits([.. _state.Amounts, deposited.Amount], [.. _state.RequestIds, deposited.RequestId]);
}
