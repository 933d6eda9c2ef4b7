using System.Collections.Concurrent;
using Akka.Actor;
using Akka.Configuration;
using Akka.Persistence;
using TiKvActors.Persistence;
using TiKvActors.Persistence.Rows;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Persistence;

/// <summary>
/// Runs persistent actors with attached writes in two actor systems, which lose responses, are cut off, and start
/// rival incarnations. The stored events must then explain all records and jobs, and all that an actor was told.
/// A seed fixes the commands, but actors run in real time.
/// </summary>
public sealed class RandomEntityTests(ITestOutputHelper output)
{
    private const int Entities = 6;
    private const int CommandsEach = 25;
    private const int Addresses = 40;

    private readonly FakeCluster _cluster = new() { Time = TimeProvider.System };
    private readonly TikvTable<Claim, int> _claims = new("claim", claim => claim.Command);
    private readonly TikvTable<Total, int> _totals = new("total", total => total.Id);
    private readonly TikvQueue<Claim> _mails = new("mail");
    private readonly ConcurrentDictionary<int, Command> _commands = [];
    private readonly ConcurrentDictionary<int, Exception> _rejections = [];
    private readonly ConcurrentQueue<(string Id, int[] Events)> _views = [];
    private readonly ConcurrentQueue<string> _outcomes = [];

    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, Tier.Count(3, 20))];

    [Theory]
    [MemberData(nameof(Seeds))]
    public async Task Events_and_their_writes_are_stored_together_or_not_at_all(int seed)
    {
        _claims.UniqueIndex("address", claim => claim.Address);
        _cluster.TwoPhasesOnly = seed % 3 == 0;
        _cluster.ChecksConditions = seed % 5 != 0;
        if (seed % 2 == 0)
            _cluster.SplitTxn("akka/");
        ActorSystem[] nodes = [StartNode(new Random(seed)), StartNode(new Random(-seed))];

        await Task.WhenAll(Enumerable.Range(0, Entities).Select(i => DriveAsync(i, nodes, new Random(seed * 100 + i))));
        await Task.WhenAll(nodes.Select(node => node.Terminate()));

        output.WriteLine(string.Join(", ", _outcomes.CountBy(outcome => outcome).OrderBy(count => count.Key)));
        await using var client = await _cluster.ConnectAsync(callTimeout: TimeSpan.FromMinutes(1));
        await CheckAsync(client.Transactions);
    }

    private ActorSystem StartNode(Random random)
    {
        var link = new FlakyLink(_cluster) { Pause = _ => TimeSpan.FromMilliseconds(Next(3)) };
        link.LosesAnswer = request =>
        {
            // A cut after a prewrite leaves the outcome unknown, and locks behind, as a crash does.
            if (request is PrewriteRequest && Next(100) == 0)
                _ = CutAsync(link, TimeSpan.FromSeconds(3));
            return link.IsCut || Next(25) == 0;
        };
        link.Options = link.Options with
        {
            CallTimeout = TimeSpan.FromSeconds(2),
            AttemptTimeout = TimeSpan.FromMilliseconds(200),
            Random = Random.Shared,
        };
        var config = ConfigurationFactory
            .ParseString("akka { loglevel = OFF, persistence.journal.plugin = akka.persistence.journal.tikv }")
            .WithFallback(TikvPersistence.DefaultConfiguration);
        var setup = BootstrapSetup.Create().WithConfig(config).And(new TikvClientSetup(_ => link.Client));
        return ActorSystem.Create("random", setup);

        int Next(int limit)
        {
            lock (random)
                return random.Next(limit);
        }
    }

    /// <summary>Sends an entity's commands to its two incarnations, and replaces those that have stopped.</summary>
    private async Task DriveAsync(int entity, ActorSystem[] nodes, Random random)
    {
        var incarnations = new IActorRef?[nodes.Length];
        var running = new List<Task>();
        var own = 0;
        for (var number = 0; number < CommandsEach; number++)
        {
            own = random.Next(5) == 0 ? 1 - own : own;
            var system = nodes[own];
            var actor = incarnations[own] ??= system.ActorOf(Props.Create(() => new Entity($"{entity}", this)));
            var command = new Command(
                Number: entity * 100 + number,
                Events: random.Next(1, 3),
                Address: random.Next(4) == 0 ? null : random.Next(Addresses),
                Throws: random.Next(8) == 0
            );
            _commands[command.Number] = command;
            var stopped = actor.WatchAsync();
            var done = Task.WhenAny(actor.Ask(command), stopped);
            running.Add(done);
            var fault = random.Next(40);
            if (fault < 4)
                await Task.Delay(random.Next(8));
            if (fault < 3)
                system.Stop(actor);
            // Some commands overlap the next one.
            if (fault < 30)
                await done;
            if (stopped.IsCompleted)
                incarnations[own] = null;
        }

        await Task.WhenAll(running);
    }

    private static async Task CutAsync(FlakyLink link, TimeSpan duration)
    {
        link.IsCut = true;
        await Task.Delay(duration);
        link.IsCut = false;
    }

    private async Task WriteAsync(ITransaction transaction, Command command)
    {
        var claim = new Claim(command.Number, command.Address!.Value);
        await _claims.InsertAsync(transaction, claim);
        var total = await _totals.GetAsync(transaction, 0);
        await _totals.PutAsync(transaction, new Total(0, (total?.Claims ?? 0) + 1));
        await _mails.EnqueueAsync(transaction, claim);
        if (command.Throws)
            throw new ArithmeticException();
    }

    private async Task CheckAsync(ITransactionClient client)
    {
        using var snapshot = await client.SnapshotAsync();
        var table = new EventTable(client, new KeyLayout("akka/"));
        var histories = new Dictionary<string, int[]>();
        foreach (var id in Enumerable.Range(0, Entities).Select(entity => $"{entity}"))
        {
            var rows = await table.ReadAsync(snapshot, id, 1, long.MaxValue, default);
            histories[id] = [.. rows.Select(row => BitConverter.ToInt32(row.Row.Payload.Data.Span))];
        }

        var stored = histories.Values.SelectMany(events => events).CountBy(number => number).ToList();
        Assert.All(stored, command => Assert.Equal(_commands[command.Key].Events, command.Value));
        Assert.All(_views, view => Assert.Equal(view.Events, histories[view.Id].Take(view.Events.Length)));
        Assert.DoesNotContain(stored, command => _rejections.ContainsKey(command.Key));

        var attached = stored.Select(command => _commands[command.Key]).Where(own => own.Address is not null).ToList();
        var claims = attached.Select(own => new Claim(own.Number, own.Address!.Value)).OrderBy(c => c.Command).ToList();
        Assert.NotEmpty(claims);
        Assert.DoesNotContain(attached, command => command.Throws);
        Assert.Distinct(claims.Select(claim => claim.Address));
        Assert.Equal(claims, await _claims.ScanAsync(snapshot).ToListAsync());
        Assert.Equal(claims.Count, (await _totals.GetAsync(snapshot, 0))!.Claims);
        var mails = await _mails.ScanAsync(snapshot, JobState.Waiting).Select(job => job.GetValue()).ToListAsync();
        Assert.Equal(claims, mails.OrderBy(mail => mail.Command));
        foreach (var (number, cause) in _rejections)
        {
            var command = _commands[number];
            var isTaken = claims.Exists(claim => claim.Address == command.Address);
            Assert.True(
                cause is ArithmeticException ? command.Throws : cause is DuplicateValueException && isTaken,
                $"{cause}"
            );
        }
    }

    /// <param name="Address">Null if the command has no attached writes.</param>
    private sealed record Command(int Number, int Events, int? Address, bool Throws);

    private sealed record Claim(int Command, int Address);

    private sealed record Total(int Id, int Claims);

    /// <summary>Each of its events is the number of a command.</summary>
    private sealed class Entity : ReceivePersistentActor
    {
        private readonly RandomEntityTests _test;
        private readonly List<int> _events = [];

        public Entity(string id, RandomEntityTests test)
        {
            PersistenceId = id;
            _test = test;
            Recover<byte[]>(Apply);
            Command<Command>(command =>
            {
                var events = Enumerable.Repeat(BitConverter.GetBytes(command.Number), command.Events);
                if (command.Address is null)
                    PersistAllAsync(events, Apply);
                else
                    this.PersistAllWith(events, transaction => test.WriteAsync(transaction, command), Apply);
                DeferAsync(Sender, caller => caller.Tell(command.Number));
            });
        }

        public override string PersistenceId { get; }

        public override Recovery Recovery => new(SnapshotSelectionCriteria.None);

        protected override void OnPersistRejected(Exception cause, object @event, long sequenceNr)
        {
            _test._rejections[BitConverter.ToInt32((byte[])@event)] = cause;
            _test._outcomes.Enqueue($"rejected by {cause.GetType().Name}");
        }

        protected override void OnPersistFailure(Exception cause, object @event, long sequenceNr) =>
            _test._outcomes.Enqueue($"failed by {cause.GetType().Name}");

        private void Apply(byte[] @event)
        {
            _events.Add(BitConverter.ToInt32(@event));
            _test._views.Enqueue((PersistenceId, [.. _events]));
            _test._outcomes.Enqueue(IsRecovering ? "recovered" : "stored");
        }
    }
}
