using Akka.Actor;
using Akka.Remote;
using TiKvActors.ActorProtocol.Workarounds;

namespace TiKvActors.Actors.Workarounds;

/// <summary>
/// Akka.Remote gives each thread a cache of actor references, and never removes it. Through these caches, the threads
/// of .NET's pool keep a terminated actor system in memory. Akka has no call that frees them, so this class reaches
/// them by reflection. It can be removed when Akka.Remote disposes of them at termination.
/// </summary>
internal static class ActorRefCacheCleaner
{
    /// <summary>Frees the caches of a system that has terminated. Does nothing if it has none.</summary>
    public static void Release(ActorSystem system)
    {
        var fields = PrivateFields.Load();
        if (
            system is not ExtendedActorSystem { Provider: RemoteActorRefProvider provider }
            || fields.ActorRefCaches.GetValue(provider) is not { } caches
        )
            return;
        // Without them, the provider still resolves references.
        fields.ActorRefCaches.SetValue(provider, null);
        ((IDisposable?)fields.ThreadLocalCache.GetValue(caches))?.Dispose();
    }
}
