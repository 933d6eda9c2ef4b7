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

    private readonly Lock _gate = new();
    private readonly Dictionary<(string? User, uint Keyspace), Tenant> _tenants = [];

    /// <summary>The tenants that have waiters, in round-robin order.</summary>
    private readonly List<Tenant> _queue = [];
    private long _bytes;
    private long _lastTicket;

    /// <summary>The bytes that are reserved now.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>The limit for one response. It is below a tenant's share, so that it fits on a node in use.</summary>
    public long MaxResponseBytes => limitBytes / 5 * 3;

    private long FreeBytes => limitBytes - _bytes;

    /// <param name="user">The tenant. Null for a trusted caller, whose tenant is the keyspace of each request.</param>
    public Account OpenAccount(string? user = null) => new(this, user);

    private bool IsNext(Tenant tenant, long ticket, long moreBytes)
    {
        // A tenant that holds little doesn't queue behind the largest responses.
        if (tenant.Bytes + moreBytes <= limitBytes / 8)
            return true;
        if (tenant.Waiters.Count > 0 && tenant.Waiters.GetKeyAtIndex(0) < ticket)
            return false;
        foreach (var earlier in _queue)
        {
            if (earlier == tenant)
                break;
            // A tenant that waits for its own responses to be read blocks no other.
            var needed = earlier.Bytes + earlier.Waiters.GetValueAtIndex(0);
            if (needed / LargeShare <= limitBytes - needed)
                return false;
        }

        return true;
    }

    /// <summary>The reservations of a gRPC call or a gateway. Disposing of the account releases them all.</summary>
    internal sealed class Account(ResponseQuota quota, string? user) : IDisposable
    {
        private HashSet<Reservation>? _open;
        private volatile bool _isDisposed;

        public bool IsDisposed => _isDisposed;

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
                var reservation = new Reservation(quota, tenant, _open, ++quota._lastTicket, canWait);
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
        Tenant tenant,
        HashSet<Reservation> open,
        long ticket,
        bool canWait
    ) : IDisposable
    {
        private long _usedBytes;

        /// <summary>The size at which the response was refused; 0 if it wasn't.</summary>
        private long _refusedBytes;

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
                    quota._queue.Add(tenant);
                var max = quota.MaxResponseBytes;
                tenant.Waiters.Add(ticket, Math.Clamp(2 * _refusedBytes, max / 8, max));
                _refusedBytes = 0;
                _usedBytes = 0;
                Resize(0);
                return true;
            }
        }

        /// <returns>True if the reservation now has the memory for which it has queued.</returns>
        public bool TryDequeue()
        {
            lock (quota._gate)
            {
                if (!tenant.Waiters.TryGetValue(ticket, out var wanted) || !TryResize(wanted))
                    return false;
                LeaveQueue();
                return true;
            }
        }

        /// <summary>Releases the memory that a complete response doesn't use.</summary>
        public void Trim()
        {
            lock (quota._gate)
                Resize(Math.Min(Bytes, _usedBytes));
        }

        public void Dispose()
        {
            lock (quota._gate)
            {
                if (!open.Remove(this))
                    return;
                IsDisposed = true;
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
                    ? tenant.OrdinaryBytes - Bytes <= free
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
            Bytes = bytes;
            tenant.OrdinaryBytes += OrdinaryBytes;
        }

        private void LeaveQueue()
        {
            if (!tenant.Waiters.Remove(ticket))
                return;
            quota._queue.Remove(tenant);
            if (tenant.Waiters.Count > 0)
                quota._queue.Add(tenant);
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
    }
}
