using System.Collections.Concurrent;
using Microsoft.AspNetCore.Http;

namespace TiKvActors.Backup.Tests.Locations;

/// <summary>Serves a container of Azure Blob Storage from memory. It checks no signatures.</summary>
internal sealed class MockAzureServer : MockServer
{
    public const string Key = "SecretOfTheTest0";

    private readonly Lock _gate = new();
    private readonly HashSet<string> _archived = [];

    public ConcurrentDictionary<string, byte[]> Blobs { get; } = [];

    /// <summary>The directories that a hierarchical namespace keeps; null for a flat one.</summary>
    public HashSet<string>? Directories { get; set; }

    public bool IsImmutable { get; set; }

    public string Location => $"azure://backups/shop?account=ada&endpoint={Url}/ada";

    public void ArchiveAll()
    {
        lock (_gate)
            _archived.UnionWith(Blobs.Keys);
    }

    protected override async Task ServeAsync(HttpContext context)
    {
        using var upload = new MemoryStream();
        await context.Request.Body.CopyToAsync(upload);
        if (!HttpMethods.IsHead(context.Request.Method))
            context.Response.ContentType = "application/xml";
        context.Response.Headers.ETag = "\"1\"";
        (int Status, byte[] Body) result;
        lock (_gate)
            result = Execute(
                context,
                context.Request.Path.Value!["/ada/backups".Length..].TrimStart('/'),
                upload.ToArray()
            );
        await RespondAsync(context.Response, result.Status, result.Body);
    }

    private (int, byte[]) Execute(HttpContext context, string name, byte[] upload)
    {
        var request = context.Request;
        var exists = Blobs.TryGetValue(name, out var blob);
        switch (request.Method)
        {
            case "GET" when name.Length == 0:
                return (200, List($"{request.Query["prefix"]}"));
            case "PUT" when exists && request.Headers.IfNoneMatch == "*":
                return Refuse(409, "BlobAlreadyExists");
            case "PUT" or "DELETE" when exists && IsImmutable:
                return Refuse(409, "BlobImmutableDueToPolicy");
            case "PUT":
                Blobs[name] = upload;
                _archived.Remove(name);
                Directories?.UnionWith(name.Index().Where(c => c.Item == '/').Select(slash => name[..slash.Index]));
                return (201, []);
            case "HEAD" when Directories?.Contains(name) == true:
                context.Response.Headers["x-ms-meta-hdi_isfolder"] = "true";
                return (200, []);
            case "DELETE" when Directories?.Contains(name) == true:
                if (Blobs.Keys.Concat(Directories).Any(other => other.StartsWith($"{name}/", StringComparison.Ordinal)))
                    return Refuse(409, "DirectoryIsNotEmpty");
                Directories.Remove(name);
                return (202, []);
            case var _ when !exists:
                return Refuse(404, "BlobNotFound");
            case "GET" when _archived.Contains(name):
                return Refuse(409, "BlobArchived");
            case "DELETE":
                Blobs.TryRemove(name, out _);
                return (202, []);
            default:
                return (200, blob!);
        }

        (int, byte[]) Refuse(int status, string code)
        {
            context.Response.Headers["x-ms-error-code"] = code;
            return Error(status, code);
        }
    }

    private byte[] List(string prefix)
    {
        var entries = Blobs
            .Keys.Concat(Directories?.Select(name => $"{name}/") ?? [])
            .Where(name => name != prefix && name.StartsWith(prefix, StringComparison.Ordinal))
            .Select(Entry)
            .Distinct()
            .Order();
        return Xml(
            "<EnumerationResults ServiceEndpoint=\"ada\" ContainerName=\"backups\">"
                + $"<Blobs>{string.Concat(entries)}</Blobs><NextMarker/></EnumerationResults>"
        );

        string Entry(string name)
        {
            var slash = name.IndexOf('/', prefix.Length);
            return slash >= 0
                ? $"<BlobPrefix><Name>{name[..(slash + 1)]}</Name></BlobPrefix>"
                : $"<Blob><Name>{name}</Name><Properties><Content-Length>{Blobs[name].Length}</Content-Length></Properties></Blob>";
        }
    }
}
