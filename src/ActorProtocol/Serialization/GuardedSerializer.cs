using System.Globalization;
using System.Runtime.Serialization;
using Akka.Actor;
using Akka.Configuration;
using Akka.Dispatch.SysMsg;
using Akka.Serialization;

namespace TiKvActors.ActorProtocol.Serialization;

/// <summary>
/// Wraps one of Akka's own serializers, under the same identifier, to protect the node from messages from the network.
/// It accepts only messages with the manifests that reference.conf lists, so no received message can name a .NET type.
/// </summary>
internal sealed class GuardedSerializer : SerializerWithStringManifest
{
    private const string Any = "*";

    /// <summary>The maximum nesting of messages. Akka's own messages need three levels.</summary>
    private const int MaxDepth = 8;

    /// <summary>
    /// The maximum number of elements in the path of an actor selection. Akka processes them recursively.
    /// </summary>
    private const int MaxSteps = 64;

    [ThreadStatic]
    private static int _depth;

    private readonly Serializer? _inner;
    private readonly string _name;

    /// <summary>
    /// The allowed manifests, each with the type to pass to an inner serializer that has no string manifests.
    /// </summary>
    private readonly Dictionary<string, Type?> _allowed;

    /// <param name="settings">
    /// The settings identifier, manifests and inner, the class of the wrapped serializer. Without inner, every message
    /// is refused.
    /// </param>
    public GuardedSerializer(ExtendedActorSystem system, Config settings)
        : base(system)
    {
        Identifier = settings.GetInt("identifier");
        _name = settings.GetString("inner", "").Split(',')[0];
        // The class doesn't exist if the application doesn't use its package.
        if (Type.GetType(settings.GetString("inner", "")) is { } type)
            _inner = (Serializer)Activator.CreateInstance(type, system)!;
        _allowed = settings
            .GetStringList("manifests", [])
            .ToDictionary(manifest => manifest, manifest => Type.GetType(manifest));
    }

    public override int Identifier { get; }

    /// <exception cref="SerializationException">The message isn't allowed.</exception>
    public override string Manifest(object o)
    {
        var manifest = _inner switch
        {
            SerializerWithStringManifest inner => inner.Manifest(o),
            { IncludeManifest: true } => _allowed.FirstOrDefault(allowed => allowed.Value == o.GetType()).Key,
            null => null,
            _ => "",
        };
        return manifest is not null && IsAllowed(manifest) ? manifest : throw NotSent(o);
    }

    /// <exception cref="SerializationException">The message isn't allowed.</exception>
    public override byte[] ToBinary(object obj)
    {
        Manifest(obj);
        return _inner!.ToBinary(obj);
    }

    /// <exception cref="SerializationException">
    /// The message isn't allowed, or the bytes are not such a message.
    /// </exception>
    public override object FromBinary(byte[] bytes, string? manifest)
    {
        manifest ??= "";
        if (_inner is null || !IsAllowed(manifest))
            throw Refused(manifest, "messages with this manifest are not accepted from the network");
        if (_depth == MaxDepth)
            throw Refused(manifest, $"messages are nested more than {MaxDepth} levels deep");
        _depth++;
        try
        {
            var message = _inner is SerializerWithStringManifest inner
                ? inner.FromBinary(bytes, manifest)
                : _inner.FromBinary(bytes, _allowed[manifest]!);
            return RefusalReason(message) is { } reason ? throw Refused(manifest, reason) : message;
        }
        catch (Exception e) when (e is not SerializationException)
        {
            throw Refused(manifest, e.Message);
        }
        finally
        {
            _depth--;
        }
    }

    private bool IsAllowed(string manifest) => _allowed.ContainsKey(manifest) || _allowed.ContainsKey(Any);

    /// <returns>The reason to refuse the message; null if it is allowed.</returns>
    private static string? RefusalReason(object? message) =>
        message switch
        {
            ActorSelectionMessage { Elements.Length: > MaxSteps } =>
                $"the path of the actor selection has more than {MaxSteps} elements",
            // Matching a wildcard takes exponential time for some patterns.
            ActorSelectionMessage selection when selection.Elements.Any(e => e is SelectChildPattern) =>
                "the actor selection contains a wildcard",
            // A node may only report on its own actors.
            DeathWatchNotification { Actor: IActorRefScope { IsLocal: true } } =>
                "another node reports the end of an actor of this node",
            Watch { Watcher: IActorRefScope { IsLocal: true } }
            or Unwatch { Watcher: IActorRefScope { IsLocal: true } } =>
                "another node names an actor of this node as the watcher",
            _ => null,
        };

    private SerializationException NotSent(object message) =>
        new(
            $"{message.GetType()} cannot be sent to other nodes or persisted: "
                + (
                    _inner is null
                        ? "list it in TikvHyperion.Allow, or bind a SerializerWithStringManifest to its type "
                            + "(docs/coding/actors.md, \"Custom messages\")"
                        : $"{_name} is not allowed to serialize it"
                )
        );

    private SerializationException Refused(string manifest, string reason)
    {
        const int shown = 100;
        var text = manifest.Length > shown ? manifest[..shown] + "..." : manifest;
        return new SerializationException(
            string.Create(CultureInfo.InvariantCulture, $"serializer {Identifier}, manifest \"{text}\": {reason}")
        );
    }
}
