namespace TiKvActors.Backup.Locations;

internal static class FailureText
{
    /// <summary>Returns the message on one line, and that of the innermost cause, which SDKs often omit.</summary>
    public static string WithCause(Exception failure)
    {
        var cause = failure.GetBaseException().Message;
        var text = failure.Message.Contains(cause, StringComparison.Ordinal)
            ? failure.Message
            : $"{failure.Message.TrimEnd().TrimEnd('.', ':')}: {cause}";
        return text.ReplaceLineEndings(" ").Trim();
    }
}
