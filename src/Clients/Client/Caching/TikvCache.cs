using System.Buffers;
using Microsoft.Extensions.Caching.Distributed;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Caching;

/// <summary>
/// A distributed cache on raw keys. Entries expire by the application's clock, and are never evicted before that. An
/// absolute expiry is exact, and a sliding one may be late by a tenth of its window. Calls fail with the client's
/// <see cref="TikvException"/>. Thread-safe.
/// </summary>
public sealed class TikvCache : IBufferDistributedCache
{
    private const int MaxLostResponses = 2;

    private readonly IRawClient _raw;
    private readonly TikvCacheOptions _options;

    /// <summary>Creates a cache without calling the cluster.</summary>
    /// <param name="client">The client of a cluster whose API mode has TTLs. The cache doesn't dispose of it.</param>
    public TikvCache(ITikvClient client, TikvCacheOptions? options = null)
    {
        ArgumentNullException.ThrowIfNull(client);
        _raw = client.Raw;
        _options = (options ?? new TikvCacheOptions()) with { };
        ArgumentNullException.ThrowIfNull(_options.KeyPrefix, nameof(options.KeyPrefix));
    }

    private long Now => _options.TimeProvider.GetUtcNow().UtcTicks;

    /// <inheritdoc/>
    public async Task<byte[]?> GetAsync(string key, CancellationToken token = default) =>
        (await ReadAndRefreshAsync(key, token).ConfigureAwait(false))?[Expiry.Bytes..];

    /// <inheritdoc/>
    public async ValueTask<bool> TryGetAsync(
        string key,
        IBufferWriter<byte> destination,
        CancellationToken token = default
    )
    {
        ArgumentNullException.ThrowIfNull(destination);
        if (await ReadAndRefreshAsync(key, token).ConfigureAwait(false) is not { } entry)
            return false;
        destination.Write(entry.AsSpan(Expiry.Bytes));
        return true;
    }

    /// <inheritdoc/>
    public Task SetAsync(
        string key,
        byte[] value,
        DistributedCacheEntryOptions options,
        CancellationToken token = default
    ) =>
        SetAsync(
                key,
                new ReadOnlySequence<byte>(value ?? throw new ArgumentNullException(nameof(value))),
                options,
                token
            )
            .AsTask();

    /// <inheritdoc/>
    public ValueTask SetAsync(
        string key,
        ReadOnlySequence<byte> value,
        DistributedCacheEntryOptions options,
        CancellationToken token = default
    )
    {
        ArgumentNullException.ThrowIfNull(options);
        var expiry = Expiry.Of(options, Now);
        var entry = new byte[Expiry.Bytes + value.Length];
        expiry.Write(entry);
        value.CopyTo(entry.AsSpan(Expiry.Bytes));
        return new ValueTask(AwaitWriteAsync(_raw.PutAsync(RawKey(key), entry, expiry.Ttl(Now), token), token));
    }

    /// <inheritdoc/>
    public Task RefreshAsync(string key, CancellationToken token = default) => ReadAndRefreshAsync(key, token);

    /// <inheritdoc/>
    public Task RemoveAsync(string key, CancellationToken token = default) =>
        AwaitWriteAsync(_raw.DeleteAsync(RawKey(key), token), token);

    /// <inheritdoc/>
    public byte[]? Get(string key) => SyncOverAsync.Wait(GetAsync(key));

    /// <inheritdoc/>
    public bool TryGet(string key, IBufferWriter<byte> destination) =>
        SyncOverAsync.Wait(TryGetAsync(key, destination));

    /// <inheritdoc/>
    public void Set(string key, byte[] value, DistributedCacheEntryOptions options) =>
        SyncOverAsync.Wait(SetAsync(key, value, options));

    /// <inheritdoc/>
    public void Set(string key, ReadOnlySequence<byte> value, DistributedCacheEntryOptions options) =>
        SyncOverAsync.Wait(SetAsync(key, value, options));

    /// <inheritdoc/>
    public void Refresh(string key) => SyncOverAsync.Wait(RefreshAsync(key));

    /// <inheritdoc/>
    public void Remove(string key) => SyncOverAsync.Wait(RemoveAsync(key));

    /// <summary>
    /// Reports a cancelled write as the users of <see cref="IDistributedCache"/> expect it, even if it was sent.
    /// </summary>
    private static async Task AwaitWriteAsync(Task write, CancellationToken token)
    {
        try
        {
            await write.ConfigureAwait(false);
        }
        catch (UndeterminedException e) when (token.IsCancellationRequested)
        {
            throw new OperationCanceledException(e.Message, e, token);
        }
    }

    /// <summary>
    /// Reads an entry, and moves its sliding expiry if less than a window is left. That is a compare-and-swap, so it
    /// undoes no other write.
    /// </summary>
    /// <returns>The expiry and the value; null if the entry is absent or has expired.</returns>
    private async Task<byte[]?> ReadAndRefreshAsync(string key, CancellationToken token)
    {
        var rawKey = RawKey(key);
        var began = Now;
        var lostResponses = 0;
        var entry = await _raw.GetAsync(rawKey, token).ConfigureAwait(false);
        while (entry is not null)
        {
            var expiry = Expiry.Read(entry)
                ?? throw new InvalidDataException(
                    $"the raw key {rawKey} is not a cache entry: give the cache another KeyPrefix"
                );
            if (expiry.At <= began)
                return null;
            // Any refresh since this call began will do, so concurrent readers share one.
            if (!expiry.NeedsRefresh(began))
                return entry;

            var refreshed = entry.ToArray();
            var later = expiry.Refreshed(Now);
            later.Write(refreshed);
            try
            {
                var swap = await _raw.CompareAndSwapAsync(rawKey, entry, refreshed, later.Ttl(Now), token)
                    .ConfigureAwait(false);
                if (swap.Swapped)
                    return entry;
                entry = swap.Previous;
            }
            catch (UndeterminedException) when (++lostResponses <= MaxLostResponses)
            {
                entry = await _raw.GetAsync(rawKey, token).ConfigureAwait(false);
            }
        }

        return null;
    }

    private TikvBytes RawKey(string key) => _options.KeyPrefix + (key ?? throw new ArgumentNullException(nameof(key)));
}
