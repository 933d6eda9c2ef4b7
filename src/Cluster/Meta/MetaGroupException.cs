namespace TiKvActors.Cluster.Meta;

/// <summary>
/// The meta group has not executed a request. If a command got no response in time, it is unknown whether the command
/// was executed.
/// </summary>
internal class MetaGroupException(string message) : Exception(message);

/// <summary>
/// Another incarnation of the persistent actor has written first. Nothing was stored, and this incarnation must stop.
/// </summary>
internal sealed class FencedException(string message) : MetaGroupException(message);
