using System.Collections.Concurrent;
using System.IO.Compression;
using Microsoft.AspNetCore.Http;

namespace TiKvActors.WebConsole.Web;

/// <summary>Serves the scripts, styles and images that are embedded in this assembly. Thread-safe.</summary>
internal static class EmbeddedFiles
{
    public const string Prefix = "assets/";

    private static readonly string _build = $"{typeof(EmbeddedFiles).Module.ModuleVersionId:N}"[..12];
    private static readonly ConcurrentDictionary<string, byte[]> _compressed = new();

    /// <summary>
    /// Returns an asset's URL. It changes with each build, so that browsers can keep the asset permanently.
    /// </summary>
    public static string Url(string name) => $"{Prefix}{name}?{_build}";

    /// <exception cref="HttpErrorException">There is no such asset.</exception>
    public static async Task ServeAsync(HttpContext http, string name)
    {
        await using var content = (
            name.Length == 0 ? null : typeof(EmbeddedFiles).Assembly.GetManifestResourceStream(name)
        ) ?? throw HttpErrorException.NotFound($"There is no asset {name}.");
        var response = http.Response;
        response.ContentType = Path.GetExtension(name) switch
        {
            ".css" => "text/css; charset=utf-8",
            ".js" => "text/javascript; charset=utf-8",
            _ => "image/png",
        };
        response.Headers.CacheControl = "max-age=31536000, immutable";
        response.Headers.Vary = "Accept-Encoding";
        if (!http.Request.GetTypedHeaders().AcceptEncoding.Any(encoding => encoding.Value == "gzip"))
        {
            await content.CopyToAsync(response.Body, http.RequestAborted);
            return;
        }

        response.Headers.ContentEncoding = "gzip";
        await response.Body.WriteAsync(_compressed.GetOrAdd(name, _ => Compress(content)), http.RequestAborted);
    }

    private static byte[] Compress(Stream content)
    {
        using var buffer = new MemoryStream();
        using (var gzip = new GZipStream(buffer, CompressionLevel.Optimal))
            content.CopyTo(gzip);
        return buffer.ToArray();
    }
}
