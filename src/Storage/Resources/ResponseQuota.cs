namespace TiKvActors.Storage.Resources;

/// <summary>
/// Divides the memory for responses among tenants: see "Responses" in docs/internals/overload.md. As with
/// <see cref="MemoryQuota.CreateShare"/>, a tenant may hold only a multiple of the memory that is still free. Unlike a
/// request, a response doesn't know its size in advance, so large ones also need a queue. Thread-safe.
/// </summary>
internal sealed class ResponseQuota(long limitBytes)
{
    /// <summary>With large responses, a tenant may hold this many times the free memory.</summary>
    private const int LargeShare = 3;

    private const int MaxWaitersPerTenant = 256;

    /// <summary>After this time, a waiter accepts less memory than it has queued for.</summary>
    private static readonly TimeSpan _fullGrantWait = TimeSpan.FromMilliseconds(500);

    /// <summary>A response that is unsent for this long may be evicted.</summary>
    private static readonly TimeSpan _evictionAge = TimeSpan.FromSeconds(3);

    /// <summary>How long a tenant in the queue blocks those behind it. Long enough for an eviction.</summary>
    private static readonly TimeSpan _maxTurn = TimeSpan.FromSeconds(5);

    private readonly Lock _gate = new();
    private readonly Dictionary<(string? User, uint Keyspace), Tenant> _tenants = [];

    /// <summary>The tenants that have waiters, in round-robin order.</summary>
    private readonly List<Tenant> _queue = [];
    private long _bytes;
    private long _lastTicket;

    public TimeProvider Time { get; init; } = TimeProvider.System;

    /// <summary>The bytes that are reserved now.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>The limit for one response. It is below a tenant's share, so that it fits on a node in use.</summary>
    public long MaxResponseBytes => limitBytes / 5 * 3;

    private long FreeBytes => limitBytes - _bytes;

    /// <summary>A tenant that holds no more than this doesn't queue behind the largest responses.</summary>
    private long UnqueuedBytes => limitBytes / 8;

    private TimeSpan Now => Time.GetElapsedTime(0);

    /// <param name="user">The tenant. Null for a trusted caller, whose tenant is the keyspace of each request.</param>
    public Account OpenAccount(string? user = null) => new(this, user);

    private bool IsNext(Tenant tenant, long ticket, long moreBytes)
    {
        if (tenant.Bytes + moreBytes <= UnqueuedBytes)
            return true;
        if (tenant.Waiters.Count > 0 && tenant.Waiters.GetKeyAtIndex(0) < ticket)
            return false;
        foreach (var earlier in _queue)
        {
            if (earlier == tenant)
                break;
            // A tenant that waits for its own responses to be read blocks no other.
            var needed = earlier.Bytes + earlier.Waiters.GetValueAtIndex(0);
            var fitsNodeInUse = needed / LargeShare <= limitBytes - UnqueuedBytes - needed;
            if (fitsNodeInUse && Now - earlier.QueuedAt < _maxTurn)
                return false;
        }

        return true;
    }

    private void Enqueue(Tenant tenant)
    {
        tenant.QueuedAt = Now;
        _queue.Add(tenant);
    }

    /// <summary>
    /// Evicts the call with the oldest unsent response of the user who holds the most, if that is more than a waiting
    /// tenant would hold (max-min fairness). That call stays the oldest until it has ended.
    /// </summary>
    private void EvictAbove(long bytes)
    {
        var completedBy = Now - _evictionAge;
        var largest = _tenants
            .Values.Where(tenant => tenant.Bytes > bytes && tenant.Unsent.First?.Value.Since <= completedBy)
            .MaxBy(tenant => tenant.Bytes);
        // The callbacks must not run under the lock.
        _ = largest?.Unsent.First!.Value.Eviction.CancelAsync();
    }

    /// <summary>The reservations of a gRPC call or a gateway. Disposing of the account releases them all.</summary>
    internal sealed class Account(ResponseQuota quota, string? user) : IDisposable
    {
        private readonly CancellationTokenSource? _eviction = user is null ? null : new();
        private HashSet<Reservation>? _open;
        private volatile bool _isDisposed;

        public bool IsDisposed => _isDisposed;

        /// <summary>The bytes of the account's responses that are not large.</summary>
        public long OrdinaryBytes { get; set; }

        /// <summary>Trusted callers share a tenant and are never evicted, so one that stalls must leave room.</summary>
        public long MaxOrdinaryBytes => user is null ? quota.FreeBytes / 2 : long.MaxValue;

        /// <summary>Canceled if the call must be aborted to free its memory. Never for a trusted caller.</summary>
        public CancellationToken Evicted => _eviction?.Token ?? CancellationToken.None;

        /// <summary>Opens an empty reservation for one response.</summary>
        /// <param name="canWait">True if the request can run again after it has waited for memory.</param>
        /// <returns>Null if the account is disposed.</returns>
        public Reservation? Open(uint keyspace, bool canWait)
        {
            lock (quota._gate)
            {
                if (_isDisposed)
                    return null;
                var id = (user, user is null ? keyspace : 0);
                if (!quota._tenants.TryGetValue(id, out var tenant))
                    quota._tenants.Add(id, tenant = new Tenant(id));
                tenant.Reservations++;
                _open ??= [];
                var reservation = new Reservation(quota, this, tenant, _open, ++quota._lastTicket, canWait, _eviction);
                _open.Add(reservation);
                return reservation;
            }
        }

        public void Dispose()
        {
            lock (quota._gate)
            {
                _isDisposed = true;
                foreach (var reservation in _open?.ToArray() ?? [])
                {
                    if (reservation.Producer is { IsDisposed: false } producer)
                        reservation.Abandon(producer._open ??= []);
                    else
                        reservation.Dispose();
                }
            }
        }
    }

    /// <summary>The memory of one response, from its first rows until it has left the process.</summary>
    /// <param name="open">The account's reservations that are not disposed.</param>
    /// <param name="ticket">Orders reservations by age.</param>
    internal sealed class Reservation(
        ResponseQuota quota,
        Account account,
        Tenant tenant,
        HashSet<Reservation> open,
        long ticket,
        bool canWait,
        CancellationTokenSource? eviction
    ) : IDisposable
    {
        private long _usedBytes;

        /// <summary>The size at which the response was refused; 0 if it wasn't.</summary>
        private long _refusedBytes;
        private TimeSpan _queuedAt;
        private LinkedListNode<(TimeSpan, CancellationTokenSource)>? _unsent;

        public long Bytes { get; private set; }

        public bool IsDisposed { get; private set; }

        /// <summary>
        /// The account that inherits the reservation if the call ends before the request is answered. A canceled plan
        /// keeps its memory until its next turn on a reader.
        /// </summary>
        public Account? Producer { get; set; }

        private bool IsAbandoned { get; set; }

        /// <summary>A response that can't wait has a single value, or is a part of a routed request.</summary>
        private long MaxOrdinaryBytes => canWait ? 1 << 20 : 16 << 20;

        private long OrdinaryBytes => Bytes <= MaxOrdinaryBytes ? Bytes : 0;

        /// <returns>False if there is no memory for the bytes now.</returns>
        public bool TryGrow(long bytes)
        {
            lock (quota._gate)
            {
                var total = _usedBytes + bytes;
                if (total > Bytes && !TryResize(total))
                {
                    _refusedBytes = total;
                    return false;
                }

                _usedBytes = total;
                return true;
            }
        }

        /// <summary>Releases the memory of a large response that couldn't grow, and queues for twice as much.</summary>
        /// <returns>False if this is no such response, or the queue is full.</returns>
        public bool TryEnqueue()
        {
            lock (quota._gate)
            {
                if (IsDisposed || _refusedBytes <= MaxOrdinaryBytes || tenant.Waiters.Count == MaxWaitersPerTenant)
                    return false;
                if (tenant.Waiters.Count == 0)
                    quota.Enqueue(tenant);
                var max = quota.MaxResponseBytes;
                tenant.Waiters.Add(ticket, Math.Clamp(2 * _refusedBytes, max / 8, max));
                _queuedAt = quota.Now;
                _usedBytes = 0;
                Resize(0);
                return true;
            }
        }

        /// <returns>True if the reservation now has the memory to run again.</returns>
        public bool TryDequeue()
        {
            lock (quota._gate)
            {
                if (!tenant.Waiters.TryGetValue(ticket, out var wanted))
                    return false;
                var least = Math.Min(wanted, _refusedBytes + _refusedBytes / 4);
                var available = (LargeShare * quota.FreeBytes - tenant.Bytes) / (LargeShare + 1);
                if (available < least && tenant.Waiters.GetKeyAtIndex(0) == ticket)
                    quota.EvictAbove(tenant.Bytes + least);
                var acceptsLess = quota.Now - _queuedAt >= _fullGrantWait;
                if (!TryResize(acceptsLess ? Math.Clamp(available, least, wanted) : wanted))
                    return false;
                _refusedBytes = 0;
                LeaveQueue();
                return true;
            }
        }

        /// <summary>Marks the response as ready to be sent, and releases the memory that it doesn't use.</summary>
        public void Complete()
        {
            lock (quota._gate)
            {
                Resize(Math.Min(Bytes, _usedBytes));
                if (eviction is not null && !IsDisposed)
                    _unsent ??= tenant.Unsent.AddLast((quota.Now, eviction));
            }
        }

        public void Dispose()
        {
            lock (quota._gate)
            {
                if (!open.Remove(this))
                    return;
                IsDisposed = true;
                if (_unsent is not null)
                    tenant.Unsent.Remove(_unsent);
                LeaveQueue();
                Resize(0);
                tenant.Reservations--;
                if (tenant.Reservations == 0)
                    quota._tenants.Remove(tenant.Id);
            }
        }

        /// <summary>Called when the request is answered. Releases the memory if the call has ended.</summary>
        public void DetachProducer()
        {
            lock (quota._gate)
            {
                Producer = null;
                if (IsAbandoned)
                    Dispose();
            }
        }

        /// <summary>Moves the reservation to those of its producer. The caller must hold the lock.</summary>
        public void Abandon(HashSet<Reservation> openOfProducer)
        {
            IsAbandoned = true;
            LeaveQueue();
            open.Remove(this);
            open = openOfProducer;
            open.Add(this);
        }

        private bool TryResize(long bytes)
        {
            var more = bytes - Bytes;
            var free = quota.FreeBytes - more;
            var fits =
                bytes <= MaxOrdinaryBytes
                    ? tenant.OrdinaryBytes - Bytes <= free && account.OrdinaryBytes - Bytes <= account.MaxOrdinaryBytes
                    : (tenant.Bytes + more) / LargeShare <= free && quota.IsNext(tenant, ticket, more);
            if (IsDisposed || IsAbandoned || !fits)
                return false;
            Resize(bytes);
            return true;
        }

        private void Resize(long bytes)
        {
            quota._bytes += bytes - Bytes;
            tenant.Bytes += bytes - Bytes;
            tenant.OrdinaryBytes -= OrdinaryBytes;
            account.OrdinaryBytes -= OrdinaryBytes;
            Bytes = bytes;
            tenant.OrdinaryBytes += OrdinaryBytes;
            account.OrdinaryBytes += OrdinaryBytes;
        }

        private void LeaveQueue()
        {
            if (!tenant.Waiters.Remove(ticket))
                return;
            quota._queue.Remove(tenant);
            if (tenant.Waiters.Count > 0)
                quota.Enqueue(tenant);
        }
    }

    internal sealed class Tenant((string? User, uint Keyspace) id)
    {
        public (string? User, uint Keyspace) Id => id;

        public int Reservations { get; set; }

        public long Bytes { get; set; }

        /// <summary>The part of <see cref="Bytes"/> that belongs to responses that are not large.</summary>
        public long OrdinaryBytes { get; set; }

        /// <summary>The bytes for which reservations wait, by ticket.</summary>
        public SortedList<long, long> Waiters { get; } = [];

        /// <summary>When the tenant last went to the end of the queue.</summary>
        public TimeSpan QueuedAt { get; set; }

        /// <summary>The complete responses that can be evicted, oldest first.</summary>
        public LinkedList<(TimeSpan Since, CancellationTokenSource Eviction)> Unsent { get; } = [];
    }
}
