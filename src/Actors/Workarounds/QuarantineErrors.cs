using Akka.Remote;

namespace TiKvActors.Actors.Workarounds;

/// <summary>
/// Recognizes a handshake that has failed because this system has quarantined the one that answered. Akka.Remote
/// reports that only by the text of the error. This class can be removed when the error has a type or its own event.
/// </summary>
internal static class QuarantineErrors
{
    public static bool IsQuarantineOfOther(AssociationErrorEvent error) =>
        error.Cause.GetBaseException().Message.Contains("that has been quarantined", StringComparison.Ordinal);
}
