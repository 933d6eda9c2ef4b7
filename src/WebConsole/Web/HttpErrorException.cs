using Microsoft.AspNetCore.Http;

namespace TiKvActors.WebConsole.Web;

/// <summary>A request is refused. The message tells the user why.</summary>
/// <param name="status">The HTTP status.</param>
internal sealed class HttpErrorException(string message, int status = StatusCodes.Status400BadRequest)
    : Exception(message)
{
    public int Status => status;

    public static HttpErrorException NotFound(string message) => new(message, StatusCodes.Status404NotFound);

    /// <summary>The request is well-formed, but does not fit the cluster's state.</summary>
    public static HttpErrorException Conflict(string message) => new(message, StatusCodes.Status409Conflict);
}
