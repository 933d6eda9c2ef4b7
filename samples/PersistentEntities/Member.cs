using Akka.Actor;
using Akka.Persistence;
using TiKvActors.Client;
using TiKvActors.Persistence;

internal sealed record User(string Id, string Email);

internal sealed record Register(string Id, string Email, TimeSpan Trial) : IEntityCommand;

internal sealed record TrialEnds(string Id) : IEntityCommand;

internal sealed record GetMembership(string Id) : IEntityCommand;

/// <param name="Email">Null if the member has not registered.</param>
internal sealed record Membership(string? Email, bool IsOnTrial);

internal sealed record Registered(string Email);

internal sealed record TrialEnded;

internal sealed class Member : ReceivePersistentActor
{
    public static readonly TikvTable<User, string> Users = new("user", user => user.Id);
    public static readonly TikvUniqueIndex<User, string> ByEmail = Users.UniqueIndex("email", user => user.Email);
    public static readonly TikvQueue<TrialEnds> Reminders = new("trial");

    private Membership _state = new(Email: null, IsOnTrial: false);

    public Member(string id)
    {
        PersistenceId = $"member-{id}";
        Recover<Registered>(Apply);
        Recover<TrialEnded>(Apply);
        Command<Register>(_ => _state.Email is null, Register);
        Command<TrialEnds>(_ => _state.IsOnTrial, _ => Persist(new TrialEnded(), ApplyAndRespond));
        // A command or a reminder may arrive twice.
        Command<IEntityCommand>(_ => Sender.Tell(_state));
        Command<StopEntity>(_ => Context.Stop(Self));
    }

    public override string PersistenceId { get; }

    protected override void OnPersistRejected(Exception cause, object @event, long sequenceNr)
    {
        if (cause is DuplicateValueException)
            Sender.Tell(_state);
        else
            base.OnPersistRejected(cause, @event, sequenceNr);
    }

    private void Register(Register command) =>
        this.PersistWith(
            new Registered(command.Email),
            async txn =>
            {
                await Users.InsertAsync(txn, new User(command.Id, command.Email));
                await Reminders.EnqueueAsync(txn, new TrialEnds(command.Id), new() { Delay = command.Trial });
            },
            ApplyAndRespond
        );

    private void Apply(object @event) =>
        _state = @event is Registered registered ? new(registered.Email, true) : _state with { IsOnTrial = false };

    private void ApplyAndRespond(object @event)
    {
        Apply(@event);
        Sender.Tell(_state);
    }
}
