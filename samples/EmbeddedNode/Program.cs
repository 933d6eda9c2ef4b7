// An Akka.Hosting application with a node in its own process. Two entities, which live with their data, exchange a
// Hyperion message.
//     dotnet run --project samples/EmbeddedNode

using Akka.Actor;
using Akka.Cluster.Sharding;
using Akka.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using TiKvActors.Client;
using TiKvActors.Hosting;
using TiKvActors.Hosting.Sharding;

var builder = Host.CreateApplicationBuilder(args);
builder.Logging.SetMinimumLevel(LogLevel.Warning);
builder.Configuration["Tikv:DataDirectory"] ??= "data/embedded";
builder.Services.AddAkka("greetings", akka => akka.WithTikv(builder.Configuration.GetSection("Tikv"), node =>
    {
        node.Setups.Add(TikvHyperion.Allow(typeof(Greet), typeof(Greeting)));
        node.WithActors(
            (system, client) =>
                TikvSharding
                    .Get(system)
                    .StartAsync(
                        "person",
                        _ => Props.Create(() => new Person(client)),
                        new PlacementExtractor(Person.Shards)
                    )
        );
    }));

using var host = builder.Build();
await host.StartAsync();
var tikv = host.Services.GetRequiredService<ActorSystem>().GetTikv();
await tikv.ReadyAsync();
Console.WriteLine(
    await Person.All(tikv.System).Ask<string>(Person.To("ada", new Greet("ada", "grace")), TimeSpan.FromSeconds(30))
);
await host.StopAsync();

internal sealed record Greet(string From, string To);

internal sealed record Greeting(string From, string To);

/// <summary>An entity that greets others, and counts in the store how often it was greeted.</summary>
internal sealed class Person : ReceiveActor
{
    public static readonly PlacementShards Shards = new(prefixBytes: 8);

    public Person(ITikvClient client)
    {
        Receive<Greet>(greet => All(Context.System).Forward(To(greet.To, new Greeting(greet.From, greet.To))));
        ReceiveAsync<Greeting>(async greeting =>
        {
            var count = await client.Raw.GetObjectAsync<int>(greeting.To) + 1;
            await client.Raw.PutObjectAsync(greeting.To, count);
            Sender.Tell($"{greeting.From} greets {greeting.To}, greeting number {count}");
        });
    }

    public static IActorRef All(ActorSystem system) => ClusterSharding.Get(system).ShardRegion("person");

    public static ShardingEnvelope To(string name, object message) =>
        new(Shards.EntityId(KeyMode.Raw, name, name), message);
}
