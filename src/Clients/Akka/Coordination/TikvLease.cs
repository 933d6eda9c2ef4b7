using Akka.Actor;
using Akka.Configuration;
using Akka.Coordination;
using TiKvActors.Client;
using TiKvActors.Client.Locks;

namespace TiKvActors.Coordination;

/// <summary>
/// A lease for Akka.NET's singletons, sharding and split-brain resolver, on a <see cref="TikvLock"/>. A call that can't
/// reach the cluster fails with a <see cref="LeaseException"/>. Thread-safe.
/// </summary>
public sealed class TikvLease : Lease
{
    /// <summary>
    /// The path of the lease's settings, which <c>use-lease</c> and <c>lease-implementation</c> name.
    /// </summary>
    public const string ConfigPath = "akka.coordination.lease.tikv";

    private readonly TikvLock _lock;

    /// <summary>
    /// Keeps calls in order. A shard that restarts acquires its lease while the release is still running.
    /// </summary>
    private readonly SemaphoreSlim _turn = new(1);

    private volatile TikvLockHandle? _handle;
    private volatile bool _hasTerminated;
    private CancellationTokenRegistration _onLoss;

    /// <summary>Creates a lease. Applications get theirs from <see cref="LeaseProvider"/>.</summary>
    /// <exception cref="ConfigurationException">Neither the settings nor the application name a cluster.</exception>
    public TikvLease(LeaseSettings settings, ExtendedActorSystem system)
        : base(settings)
    {
        var config = settings.LeaseConfig.WithFallback(DefaultConfiguration.GetConfig(ConfigPath));
        var clients = PluginClients.Of(system);
        var options = new TikvLockOptions
        {
            KeyPrefix = config.GetString("key-prefix"),
            Owner = settings.OwnerName,
            LeaseDuration = settings.TimeoutSettings.HeartbeatTimeout,
            RenewalInterval = settings.TimeoutSettings.HeartbeatInterval,
        };
        _lock = new TikvLockProvider(clients.For(config), options, clients.Loggers).CreateLock(settings.LeaseName);
        system.RegisterOnTermination(() =>
        {
            _hasTerminated = true;
            _handle?.StopRenewing();
        });
    }

    /// <summary>The default settings, for applications without Akka.Hosting.</summary>
    public static Config DefaultConfiguration { get; } =
        ConfigurationFactory.FromResource<TikvLease>("TiKvActors.Coordination.reference.conf");

    /// <summary>
    /// The latest acquisition, for its fencing token and its commits. Null before the first one, and after a release.
    /// </summary>
    public TikvLockHandle? Handle => _handle;

    /// <inheritdoc/>
    public override bool CheckLease() => _handle is { IsHeld: true };

    /// <inheritdoc/>
    public override Task<bool> Acquire() => Acquire(null);

    /// <inheritdoc/>
    public override Task<bool> Acquire(Action<Exception>? leaseLostCallback) => InTurnAsync("acquire", async timeout =>
        {
            // The record of a lost acquisition may still be there.
            if (_handle is { IsHeld: false } lost)
                await lost.ReleaseAsync().WaitAsync(timeout).ConfigureAwait(false);
            if (_handle is not { IsHeld: true } handle)
                _handle = handle = await _lock.TryAcquireAsync(TimeSpan.Zero, timeout).ConfigureAwait(false);
            if (_hasTerminated)
                handle?.StopRenewing();
            if (handle is not null && leaseLostCallback is not null)
            {
                _onLoss.Unregister();
                _onLoss = handle.HandleLostToken.Register(() =>
                    leaseLostCallback(new LeaseException($"the lease \"{Settings.LeaseName}\" was not renewed in time"))
                );
            }

            return CheckLease();
        });

    /// <inheritdoc/>
    public override Task<bool> Release() => InTurnAsync("release", async timeout =>
        {
            if (_handle is { } handle && !await handle.ReleaseAsync().WaitAsync(timeout).ConfigureAwait(false))
                throw new LeaseException(
                    $"could not release the lease \"{Settings.LeaseName}\": it expires after heartbeat-timeout"
                );
            _handle = null;
            return true;
        });

    private async Task<bool> InTurnAsync(string verb, Func<CancellationToken, Task<bool>> operation)
    {
        // The earlier calls end within their own timeouts, and so before this one's.
        using var timeout = new CancellationTokenSource(Settings.TimeoutSettings.OperationTimeout);
        await _turn.WaitAsync().ConfigureAwait(false);
        try
        {
            return await operation(timeout.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException e)
        {
            throw new LeaseTimeoutException(
                $"could not {verb} the lease \"{Settings.LeaseName}\" within lease-operation-timeout",
                e
            );
        }
        catch (TikvException e)
        {
            throw new LeaseException($"could not {verb} the lease \"{Settings.LeaseName}\": {e.Message}", e);
        }
        finally
        {
            _turn.Release();
        }
    }
}
