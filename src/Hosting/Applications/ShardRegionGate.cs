using Akka.Actor;
using Akka.Cluster.Sharding;

namespace TiKvActors.Hosting.Applications;

/// <summary>
/// Suspends each new shard region of an application until its node serves. A suspended region doesn't register with its
/// coordinator, so it gets no shards, however the application joins its cluster. Its messages wait in its mailbox.
/// </summary>
/// <param name="node">Returns the application's node. Called on any thread.</param>
internal sealed class ShardRegionGate(Func<TikvService> node) : ActorProducerPluginBase<ShardRegion>
{
    private readonly Lazy<Task> _serving = new(() => Task.Run(() => node().WaitBeforeTakingShardsAsync()));

    /// <summary>Must be called before the application starts its regions.</summary>
    public void Install(ActorSystem system) => ((ExtendedActorSystem)system).ActorPipelineResolver.Register(this);

    public override void AfterIncarnated(ShardRegion actor, IActorContext context)
    {
        var isProxy = !context.Props.Arguments.OfType<Func<string, Props>>().Any();
        if (!isProxy && !_serving.Value.IsCompleted)
            _ = SuspendAsync((IInternalActorRef)context.Self);
    }

    private async Task SuspendAsync(IInternalActorRef region)
    {
        region.Suspend();
        // A node that fails stops the application, whose regions must then take part in the shutdown.
        await _serving.Value.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        region.Resume();
    }

    /// <summary>Installs the gate as Akka.Hosting creates the system, wherever <c>WithTikv</c> is called.</summary>
    internal sealed class Extension : ExtensionIdProvider<Extension>, IExtension
    {
        public override Extension CreateExtension(ExtendedActorSystem system)
        {
            new ShardRegionGate(system.GetTikv).Install(system);
            return this;
        }
    }
}
