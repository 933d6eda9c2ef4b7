using System.Diagnostics;
using Akka.Actor;
using Akka.Hosting;
using Akka.Persistence;
using Akka.Persistence.Journal;
using Akka.Persistence.Query;
using Akka.Streams.Dsl;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace TiKvActors.Benchmarks.Journals;

/// <summary>
/// An actor system with one of the journals. An event has 100 bytes, and begins with the time at which it was sent.
/// </summary>
internal sealed class Contender(IHost host, string readJournal) : IAsyncDisposable
{
    private static readonly TimeSpan _duration = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan _timeout = TimeSpan.FromMinutes(2);

    private readonly ActorSystem _system = host.Services.GetRequiredService<ActorSystem>();
    private string? _longHistory;

    public static async Task<Contender> StartAsync(string readJournal, Action<AkkaConfigurationBuilder> addPlugin)
    {
        var host = new HostBuilder()
            .ConfigureServices(services =>
                services.AddAkka("bench", akka =>
                    addPlugin(akka.AddHocon("akka.loglevel = WARNING", HoconAddMode.Prepend))
                )
            )
            .Build();
        await host.StartAsync();
        return new Contender(host, readJournal);
    }

    /// <summary>Returns the events a second of entities that each persist one event at a time.</summary>
    public async Task<double> WriteAsync(int entities, string? tag)
    {
        var actors = await StartEntitiesAsync(entities);
        var watch = Stopwatch.StartNew();
        var counts = await Task.WhenAll(
                actors.Select(async actor =>
                {
                    var written = 0L;
                    while (watch.Elapsed < _duration)
                        written = await actor.Ask<long>(Events(1, tag));
                    _system.Stop(actor);
                    return written;
                })
            )
            .WaitAsync(_timeout);
        return counts.Sum() / watch.Elapsed.TotalSeconds;
    }

    /// <summary>
    /// Returns the 99th percentile of the milliseconds from a command to the arrival of its event in a live query.
    /// </summary>
    public async Task<double> FollowAsync()
    {
        const int count = 3000,
            perTick = 5,
            unmeasured = 500;
        var tag = NewName();
        var actors = await StartEntitiesAsync(100);
        var query = _system
            .ReadJournalFor<IEventsByTagQuery>(readJournal)
            .EventsByTag(tag, Offset.NoOffset())
            .Take(count)
            .Select(envelope =>
                Stopwatch.GetElapsedTime(BitConverter.ToInt64((byte[])envelope.Event)).TotalMilliseconds
            )
            .RunWith(Sink.Seq<double>(), _system);
        using var ticks = new PeriodicTimer(TimeSpan.FromMilliseconds(10));
        for (var i = 0; i < count; i++)
        {
            if (i % perTick == 0)
                await ticks.WaitForNextTickAsync();
            actors[i % actors.Length].Tell(Events(1, tag), ActorRefs.Nobody);
        }

        var delays = (await query.WaitAsync(_timeout)).Skip(unmeasured).Order().ToList();
        Array.ForEach(actors, _system.Stop);
        return delays[delays.Count * 99 / 100];
    }

    /// <summary>Returns the milliseconds that an entity takes to recover 100,000 events.</summary>
    public async Task<double> RecoverAsync()
    {
        const int count = 100_000,
            perWrite = 500;
        if (_longHistory is null)
        {
            var writer = Start(_longHistory = NewName());
            for (var i = 0; i < count; i += perWrite)
                await writer.Ask<long>(Events(perWrite, tag: null), _timeout);
            await writer.GracefulStop(_timeout);
        }

        var watch = Stopwatch.StartNew();
        var actor = Start(_longHistory);
        var recovered = await actor.Ask<long>("count", _timeout);
        _system.Stop(actor);
        return recovered == count
            ? watch.Elapsed.TotalMilliseconds
            : throw new InvalidDataException($"{recovered} events were recovered");
    }

    public async ValueTask DisposeAsync()
    {
        await host.StopAsync();
        host.Dispose();
    }

    private static string NewName() => Guid.NewGuid().ToString();

    private static object[] Events(int count, string? tag) =>
        [
            .. Enumerable
                .Range(0, count)
                .Select(
                    object (_) =>
                    {
                        var bytes = new byte[100];
                        Random.Shared.NextBytes(bytes);
                        BitConverter.TryWriteBytes(bytes, Stopwatch.GetTimestamp());
                        return tag is null ? bytes : new Tagged(bytes, [tag]);
                    }
                ),
        ];

    private IActorRef Start(string id) => _system.ActorOf(Props.Create(() => new Counter(id)));

    private async Task<IActorRef[]> StartEntitiesAsync(int count)
    {
        var actors = Enumerable.Range(0, count).Select(_ => Start(NewName())).ToArray();
        await Task.WhenAll(actors.Select(actor => actor.Ask<long>("count", _timeout)));
        return actors;
    }

    private sealed class Counter : ReceivePersistentActor
    {
        private long _count;

        public Counter(string id)
        {
            PersistenceId = id;
            Recover<byte[]>(_ => _count++);
            Command<string>(_ => Sender.Tell(_count));
            Command<object[]>(events =>
            {
                var last = _count + events.Length;
                PersistAll(events, _ =>
                {
                    _count++;
                    if (_count == last)
                        Sender.Tell(_count);
                });
            });
        }

        public override string PersistenceId { get; }
    }
}
