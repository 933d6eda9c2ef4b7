using Medallion.Threading;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace TiKvActors.Client.Locks;

/// <summary>
/// Creates locks, semaphores and elections, without calling the cluster. All kinds share one set of names, which are
/// case-sensitive and not empty. Every handle is a <see cref="TikvLockHandle"/>. Thread-safe.
/// </summary>
public sealed class TikvLockProvider
    : IDistributedLockProvider,
        IDistributedSemaphoreProvider,
        IDistributedUpgradeableReaderWriterLockProvider
{
    private readonly ITikvClient _client;
    private readonly TikvLockOptions _options;
    private readonly ILogger _log;

    /// <summary>Creates a provider.</summary>
    /// <param name="client">The client of a cluster that has transactions. The provider doesn't dispose of it.</param>
    /// <param name="loggerFactory">
    /// Gets failed renewals and lost locks, in the category <c>TiKvActors.Client.Locks</c>.
    /// </param>
    /// <exception cref="ArgumentOutOfRangeException">An option is out of its range.</exception>
    public TikvLockProvider(ITikvClient client, TikvLockOptions? options = null, ILoggerFactory? loggerFactory = null)
    {
        ArgumentNullException.ThrowIfNull(client);
        _client = client;
        _options = (options ?? new TikvLockOptions()) with { };
        _options.Validate();
        _log = loggerFactory?.CreateLogger("TiKvActors.Client.Locks") ?? NullLogger.Instance;
    }

    /// <summary>Creates a lock that has one holder at a time.</summary>
    public TikvLock CreateLock(string name) => new(KeyOf(name), LockMode.Exclusive, 1);

    /// <summary>
    /// Creates a lock that has up to <paramref name="maxCount"/> holders. All its users must give the same number.
    /// </summary>
    public TikvLock CreateSemaphore(string name, int maxCount)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(maxCount);
        return new TikvLock(KeyOf(name), LockMode.Shared, maxCount);
    }

    /// <summary>
    /// Creates a lock that has many readers or one writer. New readers give way to a writer that waits.
    /// </summary>
    public IDistributedUpgradeableReaderWriterLock CreateReaderWriterLock(string name) =>
        new ReaderWriterLock(KeyOf(name));

    /// <summary>Creates an election among the processes that use this name.</summary>
    public TikvElection CreateElection(string name) => new(KeyOf(name));

    IDistributedLock IDistributedLockProvider.CreateLock(string name) => CreateLock(name);

    IDistributedSemaphore IDistributedSemaphoreProvider.CreateSemaphore(string name, int maxCount) =>
        CreateSemaphore(name, maxCount);

    IDistributedReaderWriterLock IDistributedReaderWriterLockProvider.CreateReaderWriterLock(string name) =>
        CreateReaderWriterLock(name);

    IDistributedUpgradeableReaderWriterLock IDistributedUpgradeableReaderWriterLockProvider.CreateUpgradeableReaderWriterLock(
        string name
    ) => CreateReaderWriterLock(name);

    private DistributedLockStore KeyOf(string name)
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        return new DistributedLockStore(name, _client, _options, _log);
    }
}
