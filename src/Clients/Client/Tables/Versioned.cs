namespace TiKvActors.Client;

/// <summary>A record with its version, for an edit that spans transactions.</summary>
/// <param name="Version">
/// A hash of the stored record, in 32 hexadecimal digits. It can serve as an ETag, or as a hidden field of a form.
/// </param>
public sealed record Versioned<T>(T Record, string Version)
    where T : class;
