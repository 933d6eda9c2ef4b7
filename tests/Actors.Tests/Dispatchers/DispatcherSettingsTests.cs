using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Dispatchers;

namespace TiKvActors.Actors.Tests.Dispatchers;

public sealed class DispatcherSettingsTests
{
    [Theory]
    [InlineData("rocksdb-dispatcher", typeof(SharedThreads))]
    [InlineData("rocksdb-replay-dispatcher", typeof(DedicatedThreads))]
    public void Node_runs_the_journal_plugin_on_its_own_thread_pools(string dispatcher, Type executor) =>
        Assert.Equal(
            executor,
            Type.GetType(TikvSettings.Reference().GetString($"akka.persistence.dispatchers.{dispatcher}.executor"))
        );
}
