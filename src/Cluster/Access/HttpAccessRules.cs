namespace TiKvActors.Cluster.Access;

/// <summary>The rules for the HTTP endpoints of all ports.</summary>
internal static class HttpAccessRules
{
    /// <summary>
    /// Returns who may make a request. An endpoint that is not named here needs the grant monitor, and a change needs
    /// admin.
    /// </summary>
    public static AccessLevel LevelOf(string method, string path) =>
        path switch
        {
            _ when IsChange(method) => AccessLevel.Admin,
            "/alive" or "/ready" or "/status" => AccessLevel.Anyone,
            // client-go reads this endpoint for its stale reads.
            _ when path.StartsWith("/pd/api/v1/min-resolved-ts", StringComparison.Ordinal) => AccessLevel.User,
            // These pages of the console show values, or prepare a change.
            "/data" or "/key" or "/watch" => AccessLevel.Admin,
            _ when path.StartsWith("/actions/", StringComparison.Ordinal) => AccessLevel.Admin,
            _ => AccessLevel.Monitor,
        };

    public static bool IsChange(string method) => method is not ("GET" or "HEAD");
}
