using System.Diagnostics;
using Akka.Actor;
using Akka.Cluster.Hosting;
using Akka.Cluster.Sharding;
using Akka.Hosting;
using Akka.Persistence.Query;
using Akka.Remote.Hosting;
using Akka.Streams.Dsl;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Benchmarks.Journals;

/// <summary>An Akka cluster of one member, with sharded entities on one of the journals.</summary>
internal sealed class Contender(IHost host, string readJournal, IReadModel model) : IAsyncDisposable
{
    private const int Entities = 1000;

    private static readonly TimeSpan _duration = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan _timeout = TimeSpan.FromMinutes(5);

    private readonly ActorSystem _system = host.Services.GetRequiredService<ActorSystem>();
    private readonly IActorRef _region = host.Services.GetRequiredService<ActorRegistry>().Get<Counter>();
    private readonly string[] _ids = [.. Enumerable.Range(0, Entities).Select(_ => NewName())];
    private string? _longHistory;

    /// <summary>Starts the actor system, and all its entities.</summary>
    public static async Task<Contender> StartAsync(
        string readJournal,
        Action<AkkaConfigurationBuilder> addPlugin,
        IReadModel model
    )
    {
        var host = new HostBuilder().ConfigureServices(services => services.AddAkka("bench", Configure)).Build();
        await host.StartAsync();
        var contender = new Contender(host, readJournal, model);
        var cluster = AkkaCluster.Get(contender._system);
        await cluster.JoinAsync(cluster.SelfAddress);
        await Task.WhenAll(contender._ids.Select(id => contender.AskAsync(new Add(id, Events: 0))));
        return contender;

        void Configure(AkkaConfigurationBuilder akka) =>
            addPlugin(
                akka.AddHocon("akka.loglevel = ERROR", HoconAddMode.Prepend)
                    .WithRemoting("127.0.0.1", port: 0)
                    .WithClustering()
                    .WithShardRegion<Counter>(
                        "counter",
                        id => Props.Create(() => new Counter(id)),
                        HashCodeMessageExtractor.Create(30, message => (message as Add)?.Id),
                        new ShardOptions { StateStoreMode = StateStoreMode.DData, ShouldPassivateIdleEntities = false }
                    )
            );
    }

    /// <summary>Returns the commands a second of callers that each wait for one tagged event at a time.</summary>
    public async Task<double> CommandAsync(int callers)
    {
        var tag = NewName();
        var watch = Stopwatch.StartNew();
        return await SendAsync(callers, tag, _ => watch.Elapsed < _duration) / watch.Elapsed.TotalSeconds;
    }

    /// <summary>Returns the events a second with which a new projection applies a backlog.</summary>
    public async Task<double> ProjectAsync()
    {
        const int Backlog = 20_000;
        var tag = NewName();
        await SendAsync(callers: 256, tag, sent => sent < Backlog);
        await model.PrepareAsync();
        var watch = Stopwatch.StartNew();
        await model.ProjectAsync(_system, tag, Backlog).WaitAsync(_timeout);
        return Backlog / watch.Elapsed.TotalSeconds;
    }

    /// <summary>Returns the 99th percentile of the milliseconds that an event takes to a live query.</summary>
    public async Task<double> FollowAsync()
    {
        const int Count = 3000;
        const int PerTick = 5;
        const int Unmeasured = 500;
        var tag = NewName();
        var query = _system
            .ReadJournalFor<IEventsByTagQuery>(readJournal)
            .EventsByTag(tag, Offset.NoOffset())
            .Take(Count)
            .Select(envelope =>
                Stopwatch.GetElapsedTime(BitConverter.ToInt64((byte[])envelope.Event)).TotalMilliseconds
            )
            .RunWith(Sink.Seq<double>(), _system);
        using var ticks = new PeriodicTimer(TimeSpan.FromMilliseconds(10));
        for (var i = 0; i < Count; i++)
        {
            if (i % PerTick == 0)
                await ticks.WaitForNextTickAsync();
            _region.Tell(new Add(_ids[i % Entities], Events: 1, tag), ActorRefs.Nobody);
        }

        var delays = (await query.WaitAsync(_timeout)).Skip(Unmeasured).Order().ToList();
        return delays[delays.Count * 99 / 100];
    }

    /// <summary>Returns the milliseconds that an entity takes to recover 100,000 events.</summary>
    public async Task<double> RecoverAsync()
    {
        const int Count = 100_000;
        const int PerWrite = 500;
        if (_longHistory is null)
        {
            _longHistory = NewName();
            for (var i = 0; i < Count; i += PerWrite)
                await AskAsync(new Add(_longHistory, PerWrite));
        }

        var watch = Stopwatch.StartNew();
        var actor = _system.ActorOf(Props.Create(() => new Counter(_longHistory)));
        var recovered = await actor.Ask<long>(new Add(_longHistory, Events: 0), _timeout);
        _system.Stop(actor);
        return recovered == Count
            ? watch.Elapsed.TotalMilliseconds
            : throw new InvalidDataException($"{recovered} events were recovered");
    }

    public async ValueTask DisposeAsync()
    {
        await host.StopAsync();
        host.Dispose();
    }

    private static string NewName() => $"{Guid.NewGuid():N}";

    private Task<long> AskAsync(Add command) => _region.Ask<long>(command, _timeout);

    /// <summary>Sends commands to the entities in rotation, and returns their number.</summary>
    /// <param name="continues">Gets the number of commands before the next one.</param>
    private async Task<int> SendAsync(int callers, string tag, Func<int, bool> continues)
    {
        var issued = 0;
        var counts = await Task.WhenAll(Enumerable.Range(0, callers).Select(_ => CallAsync()));
        return counts.Sum();

        async Task<int> CallAsync()
        {
            for (var own = 0; ; own++)
            {
                var number = Interlocked.Increment(ref issued) - 1;
                if (!continues(number))
                    return own;
                await AskAsync(new Add(_ids[number % Entities], Events: 1, tag));
            }
        }
    }
}
