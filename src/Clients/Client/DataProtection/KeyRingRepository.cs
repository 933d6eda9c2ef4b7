using System.Text;
using System.Xml.Linq;
using Microsoft.AspNetCore.DataProtection.Repositories;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.DataProtection;

/// <summary>
/// Keeps Data Protection's keys and revocations in a raw and a transactional key of the same name. The ring is the
/// union of both. Thread-safe.
/// </summary>
/// <remarks>
/// <para>
/// An element is appended to the raw key by compare-and-swap, and is copied to the transactional one before it is used.
/// So a log backup has every key that has protected something. The raw key survives a flashback, serves clusters
/// without both kinds of keys, and is all that earlier releases read and write.
/// </para>
/// <para>
/// Instances that start together each create a key. If both keys were stored, the faster instance would reject the
/// other's cookies until it reloads the ring, up to a day later. So only the first key is stored. Data Protection reads
/// the ring again after it has created a key, and then uses the stored one.
/// </para>
/// </remarks>
internal sealed class KeyRingRepository(ITikvClient client, string key) : IXmlRepository
{
    /// <summary>The difference between servers' clocks that Data Protection tolerates.</summary>
    private static readonly TimeSpan _clockSkew = TimeSpan.FromMinutes(5);

    /// <summary>
    /// ASP.NET Core preloads the ring at startup, when a call would wait minutes for an embedded node.
    /// </summary>
    private static readonly TimeSpan _maxLoadTime = TimeSpan.FromSeconds(25);

    /// <summary>The length of the raw key's ring at this instance's last read or write.</summary>
    private volatile int _knownElements = int.MaxValue;

    public IReadOnlyCollection<XElement> GetAllElements() => SyncOverAsync.Wait(LoadAsync().WaitAsync(_maxLoadTime));

    public void StoreElement(XElement element, string friendlyName)
    {
        SyncOverAsync.Wait(AppendAsync(element));
        SyncOverAsync.Wait(LoadAsync());
    }

    private async Task<List<XElement>> LoadAsync()
    {
        var elements = Parse(await client.Raw.GetAsync(key).ConfigureAwait(false));
        _knownElements = elements.Count;
        if (client is TikvClient real && await real.GetApiVersionAsync().ConfigureAwait(false) != TikvApiVersion.V2)
            return elements;
        var copied = Parse(await client.Transactions.GetAsync(key).ConfigureAwait(false));
        var ring = Union(copied, elements);
        if (ring.Count == copied.Count)
            return ring;
        try
        {
            await client.Transactions.RunAsync(CopyAsync, TransactionOptions.Internal).ConfigureAwait(false);
        }
        catch (PermissionDeniedException)
        {
            // This instance may only read. The instances that create the keys also copy them.
        }

        return ring;

        async Task CopyAsync(ITransaction transaction)
        {
            var stored = Parse(await transaction.GetAsync(key).ConfigureAwait(false));
            await transaction.PutAsync(key, Format(Union(stored, elements))).ConfigureAwait(false);
        }
    }

    private async Task AppendAsync(XElement element)
    {
        var known = _knownElements;
        while (true)
        {
            var stored = await client.Raw.GetAsync(key).ConfigureAwait(false);
            var elements = Parse(stored);
            if (elements.Count > known && AreEquivalentKeys(elements[^1], element))
                return;
            var swap = await client
                .Raw.CompareAndSwapAsync(key, stored, Format([.. elements, element]))
                .ConfigureAwait(false);
            if (swap.Swapped)
                return;
        }
    }

    /// <summary>Returns whether both elements are keys for the same period. A revocation has no such dates.</summary>
    private static bool AreEquivalentKeys(XElement first, XElement second)
    {
        return IsClose("activationDate") && IsClose("expirationDate");

        bool IsClose(string date) =>
            ((DateTimeOffset?)first.Element(date) - (DateTimeOffset?)second.Element(date))?.Duration() < _clockSkew;
    }

    private static List<XElement> Union(List<XElement> first, List<XElement> second) =>
        [.. first.Union<XElement>(second, XNode.EqualityComparer)];

    private static string Format(List<XElement> elements) =>
        new XElement("keyRing", elements).ToString(SaveOptions.DisableFormatting);

    private static List<XElement> Parse(byte[]? ring) =>
        ring is null ? [] : [.. XElement.Parse(Encoding.UTF8.GetString(ring)).Elements()];
}
