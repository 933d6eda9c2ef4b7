using Amazon.Runtime.Internal;

namespace TiKvActors.Backup.Locations;

internal static class FailureText
{
    /// <summary>Returns the message on one line, and that of the innermost cause, which SDKs often omit.</summary>
    public static string WithCause(Exception failure)
    {
        var innermost = failure;
        // The last exception of the AWS SDK has no message.
        while (innermost.InnerException is { } inner and not HttpErrorResponseException)
            innermost = inner;
        var cause = innermost.Message;
        var text = failure.Message.Contains(cause, StringComparison.Ordinal)
            ? failure.Message
            : $"{failure.Message.TrimEnd().TrimEnd('.', ':')}: {cause}";
        return text.ReplaceLineEndings(" ").Trim();
    }
}
