using Akka.Actor.Setup;

namespace TiKvActors.Actors.Network;

/// <summary>
/// The addresses at which clients reach a node's gRPC ports. They are part of the setup of the node's actor system,
/// because the node registers them with PD. Without them the node serves no clients.
/// </summary>
/// <param name="pd">host:port of PD's port.</param>
/// <param name="store">host:port of the store's port.</param>
/// <param name="status">host:port of the store's status port.</param>
internal sealed class ClientAddresses(string pd, string store, string status, bool usesTls) : Setup
{
    internal static ClientAddresses None { get; } = new("", "", "", usesTls: false);

    public string Pd => pd;

    /// <summary>Empty if the node serves no clients.</summary>
    public string PdUrl => pd.Length == 0 ? "" : $"{(usesTls ? "https" : "http")}://{pd}";

    public string Store => store;

    public string Status => status;
}
