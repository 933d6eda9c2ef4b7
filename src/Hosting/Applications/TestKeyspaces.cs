using TiKvActors.Client;
using TiKvActors.Client.Transport;

namespace TiKvActors.Hosting.Applications;

/// <summary>
/// Maps the clusters and keyspaces that an application names to keyspaces of a test's cluster. Thread-safe.
/// </summary>
/// <param name="first">The keyspace of the first client; null for the default one.</param>
internal sealed class TestKeyspaces(string? first)
{
    private const string Default = "DEFAULT";

    private readonly List<(HashSet<Endpoint> Endpoints, string Keyspace)> _originals = [];

    /// <returns>Null for the default keyspace.</returns>
    public string? Map(TikvClientOptions client)
    {
        var listed = client.Endpoints.Replace("localhost", "127.0.0.1", StringComparison.Ordinal);
        HashSet<Endpoint> endpoints = listed.Length == 0 ? [] : [.. Endpoint.ParseList(listed)];
        var keyspace = client.Keyspace ?? Default;
        lock (_originals)
        {
            var index = _originals.FindIndex(known =>
                known.Keyspace == keyspace && known.Endpoints.Overlaps(endpoints)
            );
            if (index < 0)
            {
                index = _originals.Count;
                _originals.Add((endpoints, keyspace));
            }

            return index == 0 ? first : $"{first ?? "test"}-{index}";
        }
    }
}
