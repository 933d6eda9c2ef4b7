using System.Collections.Specialized;
using System.Web;

namespace TiKvActors.Backup.Locations;

/// <summary>The parts of a location in an object store: SCHEME://BUCKET/PREFIX?PARAMETERS.</summary>
/// <param name="Prefix">Empty, or ends with a slash.</param>
internal sealed record BucketUrl(string Bucket, string Prefix, NameValueCollection Parameters)
{
    /// <returns>Null if the URL has any other part, such as credentials, or any other parameter.</returns>
    public static BucketUrl? TryParse(string url, params string[] parameterNames)
    {
        if (
            !Uri.TryCreate(url, UriKind.Absolute, out var uri)
            || uri is not { Host.Length: > 0, UserInfo: "", Fragment: "", Port: -1 }
        )
            return null;
        var parameters = HttpUtility.ParseQueryString(uri.Query);
        if (parameters.AllKeys.Except(parameterNames).Any())
            return null;
        var path = Uri.UnescapeDataString(uri.AbsolutePath).Trim('/');
        return new BucketUrl(uri.Host, path.Length > 0 ? path + "/" : "", parameters);
    }
}
