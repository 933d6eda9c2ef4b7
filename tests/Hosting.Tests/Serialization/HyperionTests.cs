using System.Collections;
using System.Collections.Immutable;
using System.Reflection;
using System.Runtime.Serialization;
using System.Text;
using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Configuration;
using TiKvActors.ActorProtocol;
using TiKvActors.Actors.Serialization;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Hosting.Tests.Serialization;

public sealed class HyperionTests(HyperionTests.Node node) : IClassFixture<HyperionTests.Node>
{
    private static readonly Setup _allowed = TikvHyperion.Allow(
        typeof(Values),
        typeof(Collections),
        typeof(Link),
        typeof(Drawing),
        typeof(Circle),
        typeof(Box<Item>),
        typeof(Box<IActorRef>),
        typeof(Box<ImmutableArray<int>>)
    );

    private readonly ActorSystem _system = node.System;

    public enum Color
    {
        Red,
        Green,
    }

    public interface IShape;

    [Fact]
    public void Values_and_the_types_of_fields_arrive()
    {
        object[] messages =
        [
            new Values(
                1,
                "é",
                2.5m,
                Guid.NewGuid(),
                DateTimeOffset.UnixEpoch,
                TimeSpan.FromDays(1),
                new DateOnly(2026, 1, 2),
                Color.Green,
                DayOfWeek.Friday,
                3,
                null,
                new Point(4, 5),
                (6, "six"),
                new Item("pear")
            ),
            new Drawing(new Circle(7)),
            new Box<Item>(new("plum")),
            Chain(64),
            new Box<IActorRef>(_system.ActorOf(Props.Empty)),
            new Box<IActorRef>(ActorRefs.Nobody),
        ];
        Assert.All(messages, message => Assert.Equal(message, Read(Write(message))));
    }

    [Fact]
    public void Collections_arrive()
    {
        Item pear = new("pear"),
            plum = new("plum");
        var sent = new Collections(
            [1, 2],
            [3, 4],
            [pear, plum],
            [pear],
            ["a"],
            new() { ["k"] = [pear] },
            [plum],
            [5],
            [pear, plum],
            new[] { 1, 2 }.Select(n => -n),
            ImmutableDictionary<int, Item>.Empty.Add(8, pear)
        );
        Assert.Equivalent(sent, Read(Write(sent)), strict: true);
    }

    [Fact]
    public void Sender_refuses_types_that_are_not_listed_and_cycles()
    {
        var cycle = new Link();
        cycle.Next = cycle;
        Assert.Contains(nameof(Square), Refusal(() => Write(new Drawing(new Square()))));
        Assert.Contains(nameof(Sublink), Refusal(() => Write(new Sublink())));
        Assert.Contains("TikvHyperion.Allow", Refusal(() => Write(new Item("only allowed as a field"))));
        Assert.Contains("64 levels", Refusal(() => Write(Chain(65))));
        Assert.Contains("64 levels", Refusal(() => Write(cycle)));
    }

    [Fact]
    public void Value_that_fails_while_it_is_written_causes_a_serialization_error() =>
        Assert.Contains("can't write", Refusal(() => Write(new Box<ImmutableArray<int>>(default))));

    [Fact]
    public void Receiver_refuses_types_that_are_not_listed()
    {
        Action action = Console.WriteLine;
        object[] messages =
        [
            new Square(),
            new Drawing(new Square()),
            new Box<Square>(new()),
            new List<Square>(),
            new Square[1],
            new Item("pear"),
            "text",
            action,
            action.Method,
            new InvalidOperationException(),
            PoisonPill.Instance,
        ];
        Assert.All(messages, message => Assert.Contains("doesn't list", Refusal(() => Read(Unguarded(message)))));
    }

    [Fact]
    public void Type_is_refused_even_if_Hyperion_has_cached_its_name()
    {
        var type = Unguarded(typeof(FileStream));
        Assert.Equal(typeof(FileStream), new Hyperion.Serializer().Deserialize(new MemoryStream(type)));

        Assert.Contains("RuntimeType", Refusal(() => Read(type)));
        Assert.Contains("RuntimeType", Refusal(() => Read([.. Manifest(typeof(Drawing)), .. type])));
    }

    [Theory]
    [InlineData(typeof(Link))]
    [InlineData(typeof(DictionaryEntry))]
    public async Task Recursive_payload_of_300_KB_does_not_overflow_a_small_stack(Type recursive)
    {
        byte[] again = [254, 0, 0];
        byte[] payload = [.. Manifest(recursive), .. Enumerable.Repeat(again, 100_000).SelectMany(bytes => bytes), 0];
        var read = new Task<string>(() => Refusal(() => Read(payload)));
        new Thread(read.RunSynchronously, maxStackSize: 512 << 10).Start();
        Assert.Contains("levels deep", await read);
    }

    [Fact]
    public void Malformed_bytes_are_refused()
    {
        var valid = Write(new Box<Item>(new("pear")));
        var deepName = Encoding.UTF8.GetBytes(string.Concat(Enumerable.Repeat("System.Nullable`1[[", 50_000)));
        byte[][] payloads =
        [
            .. Enumerable.Range(0, valid.Length).Select(length => valid[..length]),
            [.. valid, 0],
            [0],
            [200],
            [255, .. BitConverter.GetBytes(deepName.Length), .. deepName],
            // A reference to the object itself, and a compact array of objects.
            [.. Manifest(typeof(Link)), 253, 0, 0, 0, 0],
            [252, .. Manifest(typeof(Link)), .. BitConverter.GetBytes(int.MaxValue)],
        ];
        Assert.All(payloads, payload => Assert.InRange(Refusal(() => Read(payload)).Length, 1, 400));
        Assert.Contains("manifest", Refusal(() => Read(valid, typeof(Box<Item>).AssemblyQualifiedName!)));
    }

    [Theory]
    [InlineData(typeof(Box<object>), "Box`1.Value")]
    [InlineData(typeof(Box<Type>), "System.Type")]
    [InlineData(typeof(Box<MethodInfo>), "MethodInfo")]
    [InlineData(typeof(Box<Func<int>>), "System.Func")]
    [InlineData(typeof(Box<Callback>), "Delegate")]
    [InlineData(typeof(Box<IEnumerable>), "IEnumerable")]
    [InlineData(typeof(Box<Dictionary<string, Box<ICloneable[]>>>), "Box`1.Value.Value")]
    [InlineData(typeof(Box<Props>), "Props")]
    [InlineData(typeof(Box<nint>), "IntPtr")]
    [InlineData(typeof(RawGetRequest), "Google.Protobuf")]
    [InlineData(typeof(Box<>), "not a concrete type")]
    [InlineData(typeof(IShape), "not a concrete type")]
    [InlineData(typeof(object), "not a concrete type")]
    [InlineData(typeof(PoisonPill), "not a concrete type")]
    public void Allow_refuses_a_type_that_could_hold_more_than_data(Type type, string reason) =>
        Assert.Contains(reason, Assert.Throws<ArgumentException>(() => TikvHyperion.Allow(type)).Message);

    [Theory]
    [InlineData("")]
    [InlineData("enable-ssl = on, ssl.suppress-validation = on")]
    [InlineData("enable-ssl = on, ssl.require-mutual-authentication = off")]
    public void System_does_not_start_with_a_port_that_strangers_can_use(string tls)
    {
        var config = Remote(
            $"tikv.allow-plaintext = on\nakka.remote.dot-netty.tcp {{ hostname = \"0.0.0.0\"\n{tls} }}"
        );
        var refusal = Assert.Throws<ConfigurationException>(() =>
            ActorSystem.Create("open", BootstrapSetup.Create().WithConfig(config).And(_allowed))
        );
        Assert.Contains("TikvHyperion.Allow", refusal.Message);
    }

    [Fact]
    public void Port_for_other_machines_is_accepted_under_mutual_TLS()
    {
        var config = Remote("akka.remote.dot-netty.tcp { hostname = \"0.0.0.0\", enable-ssl = on }")
            .WithFallback(_system.Settings.Config);
        Assert.Null(Record.Exception(() => PortSecurity.CheckPortIsTrusted(new Settings(null, config), "Hyperion")));
    }

    [Fact]
    public void Configuration_of_clients_does_not_turn_off_the_checks_of_a_node()
    {
        var config = TikvActorProtocol.Config.WithFallback(Remote("akka.remote.dot-netty.tcp.hostname = \"0.0.0.0\""));
        var refusal = Assert.Throws<TargetInvocationException>(() => ActorSystem.Create("open", config)).InnerException;
        Assert.Contains("without TLS", Assert.IsType<ConfigurationException>(refusal).Message);
    }

    private static Config Remote(string more) =>
        ConfigurationFactory
            .ParseString(more)
            .WithFallback(
                """akka { loglevel = ERROR, actor.provider = remote, remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0 } }"""
            )
            .WithFallback(RemotingDefaults.Reference());

    private static Link Chain(int length) => new() { Next = length > 1 ? Chain(length - 1) : null };

    private static string Refusal(Func<object> call) => Assert.Throws<SerializationException>(call).Message;

    /// <summary>Returns the bytes that Hyperion writes without any limits.</summary>
    private static byte[] Unguarded(object message)
    {
        using var bytes = new MemoryStream();
        new Hyperion.Serializer().Serialize(message, bytes);
        return bytes.ToArray();
    }

    private static byte[] Manifest(Type type)
    {
        using var bytes = new MemoryStream();
        var hyperion = new Hyperion.Serializer();
        hyperion.GetSerializerByType(type).WriteManifest(bytes, hyperion.GetSerializerSession());
        return bytes.ToArray();
    }

    private byte[] Write(object message) => _system.Serialization.Serialize(message);

    private object Read(byte[] bytes, string manifest = "H") =>
        _system.Serialization.Deserialize(bytes, TikvHyperion.SerializerId, manifest);

    public sealed class Node : IAsyncDisposable
    {
        public ActorSystem System { get; } =
            ActorSystem.Create("hyperion", BootstrapSetup.Create().WithConfig(Remote("")).And(_allowed));

        public async ValueTask DisposeAsync() => await System.Terminate();
    }

    public delegate void Callback();

    public sealed record Item(string Name);

    public sealed record Box<T>(T Value);

    public readonly record struct Point(int X, int Y);

    public sealed record Values(
        int Number,
        string Text,
        decimal Price,
        Guid Id,
        DateTimeOffset Time,
        TimeSpan Duration,
        DateOnly Day,
        Color Color,
        DayOfWeek Weekday,
        long? Some,
        Point? None,
        Point Point,
        (int, string) Pair,
        Item Item
    );

    public sealed record Collections(
        byte[] Bytes,
        int[] Numbers,
        Item[] Array,
        List<Item> List,
        HashSet<string> Set,
        Dictionary<string, List<Item>> Map,
        ImmutableList<Item> ImmutableList,
        ImmutableArray<int> ImmutableArray,
        IReadOnlyList<Item> Expression,
        IEnumerable<int> Query,
        IReadOnlyDictionary<int, Item> ImmutableMap
    );

    public record Link
    {
        public Link? Next { get; set; }
    }

    public sealed record Sublink : Link;

    public sealed record Drawing(IShape Shape);

    public sealed record Circle(int Radius) : IShape;

    public sealed record Square : IShape;
}
