namespace TiKvActors.Client;

/// <summary>One page of a scan that the caller can resume later.</summary>
/// <param name="Items">The items, in the order of the scan.</param>
/// <param name="ContinuationToken">
/// Names the next page; null if this is the last one. It is safe in a URL, and never expires. It contains the page's
/// last key, unencrypted.
/// </param>
public sealed record Page<T>(IReadOnlyList<T> Items, string? ContinuationToken);
