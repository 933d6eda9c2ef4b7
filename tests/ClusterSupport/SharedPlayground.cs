using TiKvActors.Stress;

namespace TiKvActors.ClusterSupport;

/// <summary>
/// The playground of a project's tests that only need some cluster. They run sequentially, each with keys of its own.
/// It has the layout of a <see cref="LargeServer"/>.
/// </summary>
public sealed class SharedPlayground()
    : PlaygroundProcess($"--ephemeral {Settings}", Ports.FreeOffset(), LargeServer.Environment),
        IAsyncLifetime,
        ICollectionFixture<SharedPlayground>
{
    /// <summary>Tests check how these settings are shown.</summary>
    private const string Settings =
        "--set tikv.pd.replica-schedule-limit=63 --set akka.persistence.journal.redis.configuration-string=hunter2";

    public async ValueTask InitializeAsync() => await ReadyAsync();
}
