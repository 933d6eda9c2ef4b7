using System.Collections;
using System.Collections.Concurrent;
using System.Runtime.Serialization;
using System.Text;
using Akka.Actor;
using Hyperion;
using Hyperion.SerializerFactories;
using Hyperion.ValueSerializers;
using TiKvActors.Client;

namespace TiKvActors.Hosting.Serialization;

/// <summary>
/// Writes and reads messages with Hyperion, but only the allowed types, and only to a limited depth. Thread-safe.
/// </summary>
internal sealed class HyperionCodec
{
    /// <summary>How deep a message may nest the application's objects. A message with a cycle exceeds it.</summary>
    private const int MaxObjectDepth = 64;

    /// <summary>
    /// The same for reading, where collections and their entries count, too. Hostile bytes can nest those without end.
    /// </summary>
    private const int MaxValueDepth = 8 * MaxObjectDepth;

    private readonly AllowedTypes _allowed;
    private readonly Serializer _hyperion;

    public HyperionCodec(AllowedTypes allowed)
    {
        _allowed = allowed;
        List<Type> types = [.. allowed.Concrete, typeof(ActorRefPath), typeof(TikvBytes), typeof(CopiedBytes)];
        // Without object references, what is read is a tree. A cycle would overflow the stack in a record's GetHashCode
        // or ToString.
        _hyperion = new Serializer(
            SerializerOptions
                .Default.WithPreserveObjectReferences(false)
                .WithDisallowUnsafeType(true)
                .WithTypeFilter(new ExactNames(types))
                .WithSerializerFactory([new Writers(allowed), new Readers()])
        );
        // Generates the code now, so that a type with which Hyperion can't cope fails the start.
        foreach (var type in types)
            _hyperion.GetSerializerByType(type);
    }

    /// <exception cref="SerializationException">
    /// The message contains a type that is not allowed, or is nested too deeply.
    /// </exception>
    public byte[] Write(object message, ExtendedActorSystem system)
    {
        if (!_allowed.Messages.Contains(message.GetType()))
            throw NotListed(message.GetType());
        using var payload = new Payload(system);
        try
        {
            _hyperion.Serialize(message, payload);
        }
        // Remoting drops only this message after a SerializationException. Other exceptions can close the connection.
        catch (Exception e) when (e is not SerializationException)
        {
            throw new SerializationException($"Hyperion can't write the {message.GetType()}: {e.Message}", e);
        }

        return payload.ToArray();
    }

    /// <exception cref="SerializationException">The bytes are not an allowed message.</exception>
    public object Read(byte[] bytes, ExtendedActorSystem system)
    {
        const int shown = 300;
        using var payload = new Payload(system, bytes);
        object? message;
        try
        {
            message = _hyperion.Deserialize(payload);
        }
        // Hyperion doesn't validate its input, so bad bytes cause all kinds of exceptions.
        catch (Exception e)
        {
            var reason = e.Message.Length > shown ? e.Message[..shown] + "..." : e.Message;
            throw new SerializationException($"Hyperion can't read the message: {reason}", e);
        }

        if (message is null || !_allowed.Messages.Contains(message.GetType()))
            throw NotListed(message?.GetType().ToString() ?? "null");
        return payload.Position == payload.Length
            ? message
            : throw new SerializationException(
                $"bytes follow the {message.GetType()}: the sender may have another version of the type"
            );
    }

    private static SerializationException NotListed(object type) =>
        new($"TikvHyperion.Allow doesn't list the type {type}");

    private static void WriteWithManifest(Stream stream, object value, SerializerSession session)
    {
        var serializer = session.Serializer.GetSerializerByType(value.GetType());
        serializer.WriteManifest(stream, session);
        serializer.WriteValue(stream, value, session);
    }

    /// <summary>
    /// The path that is sent in place of an actor reference. An empty path means <see cref="ActorRefs.Nobody"/>.
    /// </summary>
    private sealed record ActorRefPath(string Path)
    {
        public static ActorRefPath Of(IActorRef actor) =>
            new(actor is Nobody ? "" : Akka.Serialization.Serialization.SerializedActorPath(actor));

        public IActorRef Resolve(ExtendedActorSystem system) =>
            Path.Length == 0 ? ActorRefs.Nobody : system.Provider.ResolveActorRef(Path);
    }

    /// <summary>
    /// The array that is sent in place of a <see cref="TikvBytes"/>, whose memory has a field of type object.
    /// </summary>
    private sealed record CopiedBytes(byte[] Bytes);

    /// <summary>
    /// The bytes of one message. Hyperion passes the stream to every serializer, so it also carries the call's state.
    /// </summary>
    private sealed class Payload : MemoryStream
    {
        public Payload(ExtendedActorSystem system) => System = system;

        public Payload(ExtendedActorSystem system, byte[] bytes)
            : base(bytes, writable: false) => System = system;

        public ExtendedActorSystem System { get; }

        public int Depth { get; set; }
    }

    /// <summary>
    /// Compares whole names, so no other name is parsed or loaded, not even as the argument of a generic type.
    /// </summary>
    private sealed class ExactNames(IEnumerable<Type> types) : ITypeFilter
    {
        // Hyperion asks with the full name when it writes, and with its own short name when it reads.
        private readonly HashSet<string> _names =
        [
            .. types.SelectMany(type => new[] { type.AssemblyQualifiedName!, ShortNameOf(type) }),
        ];

        public bool IsAllowed(string typeName) => _names.Contains(typeName) ? true : throw NotListed(typeName);

        /// <summary>Takes the name from the type's manifest, where it follows a marker and its length.</summary>
        private static string ShortNameOf(Type type)
        {
            using var manifest = new MemoryStream();
            new ObjectSerializer(type).WriteManifest(manifest, new Serializer().GetSerializerSession());
            return Encoding.UTF8.GetString(manifest.ToArray().AsSpan(1 + sizeof(int)));
        }
    }

    /// <summary>Creates the serializers of all types except .NET's allowed ones, which Hyperion has itself.</summary>
    private sealed class Writers(AllowedTypes allowed) : ValueSerializerFactory
    {
        public override bool CanSerialize(Serializer serializer, Type type) =>
            type != typeof(ActorRefPath)
            && type != typeof(CopiedBytes)
            && (!allowed.Concrete.Contains(type) || AllowedTypes.IsOwn(type));

        public override bool CanDeserialize(Serializer serializer, Type type) => false;

        public override ValueSerializer BuildSerializer(
            Serializer serializer,
            Type type,
            ConcurrentDictionary<Type, ValueSerializer> typeMapping
        )
        {
            if (!allowed.Concrete.Contains(type))
                return typeMapping.GetOrAdd(type, new ConvertingWriter(ConversionOf(type)));
            var fields = new ObjectSerializer(type);
            // A recursive type needs its own serializer while its code is generated.
            var writer = typeMapping[type] = new DepthLimitedWriter(fields);
            serializer.CodeGenerator.BuildSerializer(serializer, fields);
            return writer;
        }

        // Hyperion also asks for the declared types of fields, such as interfaces. So a refusal must wait until a value
        // is written.
        private Func<object, object> ConversionOf(Type type)
        {
            if (type.IsAssignableTo(typeof(IActorRef)))
                return actor => ActorRefPath.Of((IActorRef)actor);
            if (type == typeof(TikvBytes))
                return bytes => new CopiedBytes(((TikvBytes)bytes).ToArray());
            if (allowed.ListFor(type) is not { } listType)
                return _ => throw NotListed(type);
            return sequence =>
            {
                var list = (IList)Activator.CreateInstance(listType)!;
                foreach (var item in (IEnumerable)sequence)
                    list.Add(item);
                return list;
            };
        }
    }

    /// <summary>
    /// Creates the reader of every type that a message names, after <see cref="ExactNames"/> has accepted the name.
    /// </summary>
    private sealed class Readers : ValueSerializerFactory
    {
        public override bool CanSerialize(Serializer serializer, Type type) => false;

        public override bool CanDeserialize(Serializer serializer, Type type) => true;

        public override ValueSerializer BuildSerializer(
            Serializer serializer,
            Type type,
            ConcurrentDictionary<Type, ValueSerializer> typeMapping
        ) => typeMapping.GetOrAdd(type, new DepthLimitedReader(serializer.GetSerializerByType(type)));
    }

    /// <summary>A serializer that supports only what its subclass overrides.</summary>
    private abstract class PartialSerializer : ValueSerializer
    {
        public override void WriteManifest(Stream stream, SerializerSession session) =>
            throw new NotSupportedException();

        public override void WriteValue(Stream stream, object value, SerializerSession session) =>
            throw new NotSupportedException();

        public override object ReadValue(Stream stream, DeserializerSession session) =>
            throw new NotSupportedException();

        // Hyperion calls this for the elements of its compact arrays.
        public override Type GetElementType() =>
            throw new SerializationException("a compact array can only contain primitive values");
    }

    /// <summary>Writes another value in the place of the given one.</summary>
    private sealed class ConvertingWriter(Func<object, object> convert) : PartialSerializer
    {
        public override void WriteManifest(Stream stream, SerializerSession session)
        {
            // The manifest is that of the other value.
        }

        public override void WriteValue(Stream stream, object value, SerializerSession session) =>
            WriteWithManifest(stream, convert(value), session);
    }

    private sealed class DepthLimitedWriter(ObjectSerializer fields) : PartialSerializer
    {
        public override void WriteManifest(Stream stream, SerializerSession session) =>
            fields.WriteManifest(stream, session);

        public override void WriteValue(Stream stream, object value, SerializerSession session)
        {
            var payload = (Payload)stream;
            payload.Depth++;
            if (payload.Depth > MaxObjectDepth)
                throw new SerializationException(
                    $"a {fields.Type} is nested more than {MaxObjectDepth} levels deep, or contains itself"
                );
            fields.WriteValue(stream, value, session);
            payload.Depth--;
        }

        public override object ReadValue(Stream stream, DeserializerSession session) =>
            fields.ReadValue(stream, session);
    }

    private sealed class DepthLimitedReader(ValueSerializer inner) : PartialSerializer
    {
        public override object ReadValue(Stream stream, DeserializerSession session)
        {
            var payload = (Payload)stream;
            payload.Depth++;
            if (payload.Depth > MaxValueDepth)
                throw new SerializationException($"values are nested more than {MaxValueDepth} levels deep");
            Exception cause;
            try
            {
                var value = inner.ReadValue(stream, session);
                payload.Depth--;
                return value switch
                {
                    ActorRefPath actor => actor.Resolve(payload.System),
                    CopiedBytes copy => new TikvBytes(copy.Bytes),
                    _ => value,
                };
            }
            catch (SerializationException e)
            {
                cause = e.GetBaseException();
            }

            // On each level Hyperion throws a longer exception from a catch block, which runs on top of the deeper
            // levels' frames. Throwing after the block frees them. Otherwise the failure itself could overflow the
            // stack.
            throw cause;
        }
    }
}
