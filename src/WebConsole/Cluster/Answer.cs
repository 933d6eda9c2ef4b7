namespace TiKvActors.WebConsole.Cluster;

/// <summary>What the cluster has answered, or why it has not.</summary>
/// <param name="Value">Null if there was no answer.</param>
/// <param name="Error">Null if there was an answer.</param>
internal sealed record Answer<T>(T? Value, string? Error)
    where T : class;
