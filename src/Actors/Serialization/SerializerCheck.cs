using Akka.Actor;
using Akka.Configuration;
using Akka.Serialization;

namespace TiKvActors.Actors.Serialization;

/// <summary>Refuses serializers whose messages contain names of .NET types.</summary>
internal static class SerializerCheck
{
    /// <summary>
    /// Refuses every serializer that is not a <see cref="SerializerWithStringManifest"/>. For other serializers, Akka
    /// resolves the type that a message names before it calls the serializer. A remote sender could thereby create any
    /// type, and some names overflow the stack.
    /// </summary>
    /// <exception cref="ConfigurationException">The actor system has such a serializer.</exception>
    public static void Run(ExtendedActorSystem system)
    {
        var configured = system
            .Settings.Config.GetConfig("akka.actor.serializers")
            .AsEnumerable()
            .Select(entry => (Name: entry.Key, Type: Type.GetType(entry.Value.GetString())));
        var setup = system.Settings.Setup.Get<SerializationSetup>();
        var added = setup.HasValue
            ? setup
                .Value.CreateSerializers(system)
                .Select(details => (Name: details.Alias, Type: (Type?)details.Serializer.GetType()))
            : [];
        foreach (var (name, type) in configured.Concat(added))
        {
            if (type is not null && !type.IsSubclassOf(typeof(SerializerWithStringManifest)))
            {
                throw new ConfigurationException(
                    $"akka.actor.serializers.{name} = {type.FullName} is not allowed: "
                        + "any program that can reach the actor protocol's port could create objects of any type. "
                        + "Use TikvHyperion.Allow or a SerializerWithStringManifest (docs/coding/actors.md, "
                        + "\"Custom messages\")"
                );
            }
        }
    }
}
