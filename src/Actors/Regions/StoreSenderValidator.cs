using Akka.Actor;
using TiKvActors.Actors.Network;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// Decides whether a message that claims to be from a store is accepted. A second process with the store's identity,
/// such as one on a copy of its directory, must neither vote nor acknowledge entries for the store. So while messages
/// arrive from the store's registered address, those from other addresses are rejected.
/// </summary>
/// <param name="timeout">
/// How long the registered address has to be unresponsive before another address is accepted, because the store may
/// have moved.
/// </param>
internal sealed class StoreSenderValidator(TimeSpan timeout)
{
    private sealed class Known(Address from, string? registered)
    {
        public Address From => from;

        public string? Registered => registered;

        public TimeSpan HeardAt { get; set; }
    }

    private readonly Dictionary<ulong, Known> _stores = [];

    /// <param name="registered">The store's registered host:port; null if unknown.</param>
    public bool Accepts(ulong storeId, Address from, string? registered, TimeSpan now)
    {
        _stores.TryGetValue(storeId, out var known);
        // Callers pass the same string instance each time, so for most messages no string has to be built for the
        // comparison.
        if (known is null || !ReferenceEquals(known.Registered, registered) || !known.From.Equals(from))
        {
            if (registered is not null && registered != from.HostAndPort())
                return known is null || now - known.HeardAt >= timeout;
            _stores[storeId] = known = new Known(from, registered);
        }

        known.HeardAt = now;
        return true;
    }
}
