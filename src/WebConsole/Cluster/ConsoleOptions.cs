using Microsoft.AspNetCore.Http;
using TiKvActors.Client;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>What the console needs from its process. The delegates may be called on any thread.</summary>
public sealed record ConsoleOptions
{
    /// <summary>Returns the options of the console's clients.</summary>
    public required Func<TikvClientOptions> Client { get; init; }

    /// <summary>Whether this process has a node, which the clients then ask. Otherwise they ask any node.</summary>
    public required bool HasNode { get; init; }

    /// <summary>Adds an action to the audit log. Gets the request, the action's title, and its outcome.</summary>
    public required Action<HttpContext, string, string> RecordAction { get; init; }

    /// <summary>
    /// Returns whether the sender of a request may see values and make changes, as far as the other options allow that.
    /// </summary>
    public required Func<HttpContext, bool> IsAdmin { get; init; }

    /// <summary>Returns the name of the user who has sent a request; null if no grants apply to the sender.</summary>
    public required Func<HttpContext, string?> UserOf { get; init; }

    /// <summary>Logs an error that is a bug of the console.</summary>
    public required Action<Exception> ReportBug { get; init; }

    /// <summary>Whether actions may change the cluster, apart from its keys.</summary>
    public bool AllowsChanges { get; init; }

    /// <summary>Whether values may be read.</summary>
    public bool ReadsData { get; init; } = true;

    /// <summary>Whether keys may be written and deleted.</summary>
    public bool WritesData { get; init; }

    /// <summary>The option and value that allow changes, for error messages.</summary>
    public required string ChangesOption { get; init; }

    /// <summary>The option that allows reading and writing values, for error messages.</summary>
    public required string DataOption { get; init; }

    /// <summary>The actor system of the application that serves the console; null if none.</summary>
    internal IApplicationSystem? Application { get; init; }

    /// <summary>Whether these are the options of a user who is not an administrator.</summary>
    internal bool IsRestricted { get; init; }

    /// <summary>Returns why something is refused: because of the user, or else because of an option.</summary>
    internal string DeniedMessage(string ofOption) =>
        IsRestricted ? "Only administrators may see values and make changes." : ofOption;
}
