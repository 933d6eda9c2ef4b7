using Akka.Event;
using Microsoft.Extensions.Logging;
using LogLevel = Microsoft.Extensions.Logging.LogLevel;

namespace TiKvActors.Node.Access;

/// <summary>The log events of access control, with stable ids: TKA91x.</summary>
internal static partial class LogMessages
{
    private const string AuditedText = "TKA910 Audit: {Entry}";

    public static void Audited(this ILoggingAdapter log, string entry) => log.Info(AuditedText, entry);

    /// <summary>Logs to the logger of an application that has no node.</summary>
    [LoggerMessage(910, LogLevel.Information, AuditedText)]
    public static partial void Audited(this ILogger log, string entry);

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
