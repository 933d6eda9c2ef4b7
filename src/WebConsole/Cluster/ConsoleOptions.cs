using Microsoft.AspNetCore.Http;
using TiKvActors.Client;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>What the console needs from the node that serves it. The delegates may be called on any thread.</summary>
public sealed record ConsoleOptions
{
    /// <summary>
    /// Returns the options of a client that reaches this node; null if the node has no ports for clients.
    /// </summary>
    public required Func<TikvClientOptions?> Client { get; init; }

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
}
