using System.Globalization;
using Akka.Actor;
using TiKvActors.Client;

namespace TiKvActors.Stress.Check;

/// <summary>The options that the clients of one process share, for every workload.</summary>
/// <param name="Process">The name of the client process.</param>
/// <param name="Routes">The addresses to connect to, by the addresses that the cluster gives.</param>
internal sealed record LoadOptions(
    string Endpoints,
    IReadOnlyDictionary<string, string> Routes,
    string Process,
    int Clients,
    int Keys,
    int Seed,
    string? Site,
    TikvTlsOptions? Tls
)
{
    /// <summary>The application's actor system, if the clients send actor messages.</summary>
    public ActorSystem? Actors { get; init; }

    /// <summary>The options of each client in the process.</summary>
    public TikvClientOptions Client
    {
        get
        {
            var options = new TikvClientOptions
            {
                CallTimeout = TimeSpan.FromSeconds(10),
                ConnectTimeout = TimeSpan.FromSeconds(60),
                Site = Site,
                Tls = Tls,
            };
            // A node's actor port is known only by the address of its relay.
            return Actors is null
                ? options with
                {
                    TranslateAddress = address => Routes.GetValueOrDefault(address, address),
                }
                : options.UseActorMessages(Actors);
        }
    }

    public Random RandomOf(int client) => new(unchecked(Seed * 1_000 + client));

    /// <summary>
    /// Returns the beginning of a client's values. Followed by a number, it is a value that no other client writes.
    /// </summary>
    public string PrefixOf(int client) => string.Create(CultureInfo.InvariantCulture, $"{Process}.{client}.");
}
