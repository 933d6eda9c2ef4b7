namespace TiKvActors.WebConsole.Cluster;

/// <summary>The cluster's response, or the reason why there is none.</summary>
/// <param name="Value">Null if there was no response.</param>
/// <param name="Error">Null if there was a response.</param>
internal sealed record FetchResult<T>(T? Value, string? Error)
    where T : class;
