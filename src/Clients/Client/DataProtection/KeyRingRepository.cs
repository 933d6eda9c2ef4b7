using System.Text;
using System.Xml.Linq;
using Microsoft.AspNetCore.DataProtection.Repositories;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.DataProtection;

/// <summary>
/// Keeps Data Protection's keys and revocations in one raw value, and appends to it by compare-and-swap. Thread-safe.
/// </summary>
/// <remarks>
/// Instances that start together each create a key. If both keys were stored, the faster instance would reject the
/// other's cookies until it reloads the ring, up to a day later. So only the first key is stored. Data Protection reads
/// the ring again after it has created a key, and then uses the stored one.
/// </remarks>
internal sealed class KeyRingRepository(IRawClient raw, string key) : IXmlRepository
{
    /// <summary>The difference between servers' clocks that Data Protection tolerates.</summary>
    private static readonly TimeSpan _clockSkew = TimeSpan.FromMinutes(5);

    /// <summary>
    /// ASP.NET Core preloads the ring at startup, when a call would wait minutes for an embedded node.
    /// </summary>
    private static readonly TimeSpan _maxLoadTime = TimeSpan.FromSeconds(25);

    /// <summary>The length of the ring at this instance's last read or write.</summary>
    private volatile int _knownElements = int.MaxValue;

    public IReadOnlyCollection<XElement> GetAllElements()
    {
        var elements = Parse(SyncOverAsync.Wait(raw.GetAsync(key).WaitAsync(_maxLoadTime)));
        _knownElements = elements.Count;
        return elements;
    }

    public void StoreElement(XElement element, string friendlyName) => SyncOverAsync.Wait(AppendAsync(element));

    private async Task AppendAsync(XElement element)
    {
        var known = _knownElements;
        while (true)
        {
            var stored = await raw.GetAsync(key).ConfigureAwait(false);
            var elements = Parse(stored);
            if (elements.Count > known && AreEquivalentKeys(elements[^1], element))
                return;
            var ring = new XElement("keyRing", elements, element).ToString(SaveOptions.DisableFormatting);
            var swap = await raw.CompareAndSwapAsync(key, stored, ring).ConfigureAwait(false);
            if (swap.Swapped)
            {
                _knownElements = elements.Count + 1;
                return;
            }
        }
    }

    /// <summary>Returns whether both elements are keys for the same period. A revocation has no such dates.</summary>
    private static bool AreEquivalentKeys(XElement first, XElement second)
    {
        return IsClose("activationDate") && IsClose("expirationDate");

        bool IsClose(string date) =>
            ((DateTimeOffset?)first.Element(date) - (DateTimeOffset?)second.Element(date))?.Duration() < _clockSkew;
    }

    private static List<XElement> Parse(byte[]? ring) =>
        ring is null ? [] : [.. XElement.Parse(Encoding.UTF8.GetString(ring)).Elements()];
}
