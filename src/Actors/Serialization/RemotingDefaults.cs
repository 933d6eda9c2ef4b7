namespace TiKvActors.Actors.Serialization;

/// <summary>
/// The embedded reference.conf, with the serializers and remoting of a node. It replaces Akka's serializers, so an
/// application that only sends requests to nodes uses <see cref="ActorProtocol.TikvActorProtocol.Config"/> instead.
/// </summary>
internal static class RemotingDefaults
{
    public static string Reference { get; } = Read();

    private static string Read()
    {
        using var resource = typeof(RemotingDefaults).Assembly.GetManifestResourceStream(
            "TiKvActors.Actors.Serialization.reference.conf"
        )!;
        using var reader = new StreamReader(resource);
        return reader.ReadToEnd();
    }
}
