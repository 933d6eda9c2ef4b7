using System.Runtime.Serialization;
using Akka.Actor;
using Akka.Serialization;
using TiKvActors.Actors.Serialization;
using TiKvActors.Hosting.Serialization;

namespace TiKvActors.Hosting;

/// <summary>
/// Lets an application send its own classes and records between nodes with Hyperion, for example to the entities of
/// <c>TikvSharding</c>. See "Custom messages" in docs/coding/actors.md.
/// </summary>
public static class TikvHyperion
{
    internal const int SerializerId = 999;

    /// <summary>
    /// Creates the setup of an actor system that sends and accepts the listed types of messages. Use the same list on
    /// every node. An actor system has one <see cref="SerializationSetup"/>, so list all types in one call, and
    /// configure other serializers in HOCON.
    /// </summary>
    /// <remarks>
    /// Hyperion trusts the lengths in a message, so five bytes can allocate 2 GB. The actor system therefore fails to
    /// start, with an <see cref="Akka.Configuration.ConfigurationException"/>, unless its port has mutual TLS or is on
    /// loopback. Don't persist these messages: their bytes can't be read once a type is renamed or its fields change.
    /// </remarks>
    /// <param name="types">
    /// The application's concrete types. The types of their fields are allowed inside them. If a field has an interface
    /// or a base class of the application as its type, list the classes of its values, too.
    /// </param>
    /// <exception cref="ArgumentException">
    /// The list is empty, or a type or one of its fields can't be allowed, such as <see cref="object"/>,
    /// <see cref="Type"/> or a delegate. The message names the field.
    /// </exception>
    public static SerializationSetup Allow(params IEnumerable<Type> types)
    {
        var allowed = new AllowedTypes(types);
        var codec = new HyperionCodec(allowed);
        return SerializationSetup.Create(system =>
        {
            if (system.Provider is not LocalActorRefProvider)
                PortSecurity.CheckPortIsTrusted(system.Settings, $"{nameof(TikvHyperion)}.{nameof(Allow)}");
            return
            [
                SerializerDetails.Create(
                    "tikvactors-hyperion",
                    new HyperionSerializer(system, codec),
                    [.. allowed.Messages]
                ),
            ];
        });
    }

    /// <summary>
    /// Has a constant manifest, because Akka would load the type that any other kind of manifest names.
    /// </summary>
    private sealed class HyperionSerializer(ExtendedActorSystem owner, HyperionCodec codec)
        : SerializerWithStringManifest(owner)
    {
        private const string OnlyManifest = "H";

        public override int Identifier => SerializerId;

        public override string Manifest(object o) => OnlyManifest;

        public override byte[] ToBinary(object obj) => codec.Write(obj, system);

        public override object FromBinary(byte[] bytes, string manifest) =>
            manifest == OnlyManifest
                ? codec.Read(bytes, system)
                : throw new SerializationException(
                    $"serializer {SerializerId} accepts only the manifest \"{OnlyManifest}\""
                );
    }
}
