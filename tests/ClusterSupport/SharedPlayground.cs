namespace TiKvActors.ClusterSupport;

/// <summary>
/// The playground of all tests that only need some cluster. They run one after the other, each with keys of its own.
/// </summary>
public sealed class SharedPlayground : IAsyncLifetime
{
    private PlaygroundProcess _playground = null!;

    public string Endpoint => _playground.Endpoint;

    public string ActorAddress => _playground.ActorAddress;

    public int PortOffset => _playground.PortOffset;

    public string Management => _playground.Management;

    public async Task InitializeAsync() =>
        _playground = await PlaygroundProcess.StartAsync(
            "--ephemeral --set tikv.pd.replica-schedule-limit=63 --set akka.persistence.journal.redis.configuration-string=hunter2",
            PlaygroundProcess.FreePortOffset()
        );

    public async Task DisposeAsync() => await _playground.DisposeAsync();
}
