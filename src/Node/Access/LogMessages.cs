using Akka.Event;

namespace TiKvActors.Node.Access;

/// <summary>The log events of access control, with stable ids: TKA91x.</summary>
internal static class LogMessages
{
    public static void Audited(this ILoggingAdapter log, string entry) => log.Info("TKA910 Audit: {Entry}", entry);

    /// <remarks>The file has the audit log or the grants. Check the disk.</remarks>
    public static void FileNotWritten(this ILoggingAdapter log, string file, Exception cause) =>
        log.Error("TKA911 Cannot write {File}: {Reason}", file, cause.Message);

    /// <remarks>It expires soon, doesn't fit its node, or the node has refused new files. See docs/operating/tls.md.</remarks>
    public static void CertificateExpires(this ILoggingAdapter log, string warning) =>
        log.Warning("TKA912 Renew a certificate: {Warning}", warning);

    /// <remarks>See docs/operating/access.md#nodes-are-trusted.</remarks>
    public static void UserHasNodeCertificate(this ILoggingAdapter log, string user) =>
        log.Warning(
            "TKA913 The certificate of user {User} is also valid for servers. So it is a node's, "
                + "and may do everything, whatever the grants. Issue one with extendedKeyUsage = clientAuth",
            user
        );

    /// <remarks>See docs/operating/access.md#nodes-are-trusted.</remarks>
    public static void AccessNotEnforced(this ILoggingAdapter log, string reason) =>
        log.Warning("TKA914 Grants have no effect: {Reason}", reason);

    public static void AccessPolicyLearned(this ILoggingAdapter log, ulong version, bool isEnabled) =>
        log.Info(
            "TKA915 Version {Version} of the access policy is in force; access control is {State}",
            version,
            isEnabled ? "on" : "off"
        );
}
