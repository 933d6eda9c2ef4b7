using Akka.Actor;
using Akka.Serialization;
using TiKvActors.Actors.Identity;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Faults.Upgrades;

/// <summary>
/// The new feature of <see cref="SimulatedRelease.Next"/>: each node greets all members, with a message that this
/// release can't deserialize. A node prints that the feature is off, and who has greeted it.
/// </summary>
public sealed class Greetings : ExtensionIdProvider<Greetings>, IExtension
{
    public const string Off = "greetings are off";
    public const string GreetedBy = "greeted by";

    private const string Name = "greetings";

    /// <summary>The settings that add the feature to a node.</summary>
    public static string Hocon =>
        $$"""
            akka.extensions = ["{{NameOf<Greetings>()}}"]
            akka.actor.serializers.greeting = "{{NameOf<GreetingSerializer>()}}"
            akka.actor.serialization-bindings { "{{NameOf<Greeting>()}}" = greeting }
            """;

    public override Greetings CreateExtension(ExtendedActorSystem system)
    {
        system.SystemActorOf(Props.Create(() => new Greeter()), Name);
        return this;
    }

    private static string NameOf<T>() => $"{typeof(T).FullName}, {typeof(T).Assembly.GetName().Name}";

    public sealed class Greeting;

    public sealed class GreetingSerializer(ExtendedActorSystem system) : SerializerWithStringManifest(system)
    {
        public override int Identifier => 4711;

        public override string Manifest(object o) => "G";

        public override byte[] ToBinary(object obj) => [];

        public override object FromBinary(byte[] bytes, string manifest) => new Greeting();
    }

    private sealed class Greeter : UntypedActor, IWithTimers
    {
        private readonly HashSet<string> _printed = [];

        public ITimerScheduler Timers { get; set; } = null!;

        protected override void PreStart() =>
            Timers.StartPeriodicTimer("greet", "greet", TimeSpan.FromMilliseconds(200));

        protected override void OnReceive(object message)
        {
            if (message is Greeting)
            {
                var from = Sender.Path.Address.HasLocalScope
                    ? AkkaCluster.Get(Context.System).SelfAddress
                    : Sender.Path.Address;
                PrintOnce($"{GreetedBy} {from.Host}:{from.Port}");
            }
            else if (ClusterVersionGate.Get(Context.System).Current < SimulatedRelease.Next.Newest)
            {
                PrintOnce(Off);
            }
            else
            {
                foreach (var member in AkkaCluster.Get(Context.System).State.Members)
                    Context.ActorSelection($"{member.Address}/system/{Name}").Tell(new Greeting(), Self);
            }
        }

        private void PrintOnce(string line)
        {
            if (_printed.Add(line))
                Console.Error.WriteLine(line);
        }
    }
}
