namespace TiKvActors.Client.Configuration;

/// <summary>
/// A service that a test adds to an application, to keep its clients away from the clusters that their options name.
/// </summary>
internal interface IClientRedirect
{
    /// <summary>Creates a client of the test's cluster, without connecting it. Thread-safe.</summary>
    TikvClient CreateClient(TikvClientOptions options);
}
