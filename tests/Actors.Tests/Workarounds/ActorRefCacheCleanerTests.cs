using System.Runtime.CompilerServices;
using Akka.Actor;
using TiKvActors.Actors.Workarounds;

namespace TiKvActors.Actors.Tests.Workarounds;

[Collection(AloneCollection.Name)]
public sealed class ActorRefCacheCleanerTests
{
    [Fact]
    public async Task Thread_that_has_resolved_a_reference_does_not_keep_a_terminated_system()
    {
        var resolved = new TaskCompletionSource<WeakReference>(TaskCreationOptions.RunContinuationsAsynchronously);
        var end = new TaskCompletionSource();
        new Thread(() =>
        {
            resolved.SetResult(ResolveAndTerminate());
            end.Task.Wait();
        })
        {
            IsBackground = true,
        }.Start();
        var system = await resolved.Task;

        await Eventually.TrueAsync(IsCollected, "the actor system is collected");
        end.SetResult();

        bool IsCollected()
        {
            GC.Collect();
            return !system.IsAlive;
        }
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private static WeakReference ResolveAndTerminate()
    {
        var system = (ExtendedActorSystem)
            ActorSystem.Create(
                "short",
                "akka { loglevel = WARNING, actor.provider = remote, remote.dot-netty.tcp { hostname = 127.0.0.1, "
                    + "port = 0 } }"
            );
        system.Provider.ResolveActorRef($"{system.Provider.DefaultAddress}/user");
        system.Terminate().Wait();
        ActorRefCacheCleaner.Release(system);
        return new WeakReference(system);
    }
}
