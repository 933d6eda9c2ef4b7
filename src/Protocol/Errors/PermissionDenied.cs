namespace TiKvActors.Protocol.Errors;

/// <summary>
/// The error for a call that access control refuses. TiKV has no field for it, so clients know it by its text.
/// </summary>
internal static class PermissionDenied
{
    private const string Prefix = "permission denied: ";

    public static string Text(string reason) => Prefix + reason;

    public static bool Is(string text) => text.StartsWith(Prefix, StringComparison.Ordinal);
}
