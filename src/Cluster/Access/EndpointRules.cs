namespace TiKvActors.Cluster.Access;

/// <summary>The rules for the HTTP endpoints of all ports.</summary>
internal static class EndpointRules
{
    /// <summary>
    /// Returns who may make a request. An endpoint that is not named here needs the grant monitor, and a change needs
    /// admin.
    /// </summary>
    public static Level LevelOf(string method, string path) =>
        path switch
        {
            _ when IsChange(method) => Level.Admin,
            "/alive" or "/ready" or "/status" => Level.Anyone,
            // client-go reads this endpoint for its stale reads.
            _ when path.StartsWith("/pd/api/v1/min-resolved-ts", StringComparison.Ordinal) => Level.User,
            // These pages of the console show values, or prepare a change.
            "/data" or "/key" or "/watch" => Level.Admin,
            _ when path.StartsWith("/actions/", StringComparison.Ordinal) => Level.Admin,
            _ => Level.Monitor,
        };

    public static bool IsChange(string method) => method is not ("GET" or "HEAD");
}
