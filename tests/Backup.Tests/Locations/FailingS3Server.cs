using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using Microsoft.AspNetCore.Http;

namespace TiKvActors.Backup.Tests.Locations;

/// <summary>What goes wrong with one request to a <see cref="FailingS3Server"/>.</summary>
public enum S3Fault
{
    None,
    SlowDown,
    BadGateway,
    Forbidden,
    NoSuchBucket,
    LostAnswer,
    CutBody,
    StalledBody,
}

/// <summary>The services that differ from a plain bucket of S3.</summary>
public enum S3Service
{
    Plain,
    ObjectLock,
    Google,
    Backblaze,
}

/// <summary>Serves the bucket "bucket" from memory. A page of a listing has one entry.</summary>
internal sealed class FailingS3Server : MockServer
{
    private int _requests;

    public ConcurrentDictionary<string, byte[]> Objects { get; } = [];

    public HashSet<string> Archived { get; } = [];

    public S3Service Service { get; set; }

    /// <summary>Chooses the fault for a request, by its method and URL.</summary>
    public Func<string, S3Fault> FaultOf { get; set; } = _ => S3Fault.None;

    public int Requests => _requests;

    protected override async Task ServeAsync(HttpContext context)
    {
        Interlocked.Increment(ref _requests);
        var request = context.Request;
        var response = context.Response;
        using var upload = new MemoryStream();
        await request.Body.CopyToAsync(upload);
        var fault = FaultOf($"{request.Method} {request.Path}{request.QueryString}");
        var (status, body) = fault switch
        {
            S3Fault.SlowDown => Error(503, "SlowDown"),
            S3Fault.BadGateway => (
                502,
                Encoding.UTF8.GetBytes($"<html><hr>Cannot pass on {request.Headers.Authorization}</html>")
            ),
            S3Fault.Forbidden => Error(403, "AccessDenied", $"<Signed>{request.Headers.Authorization}</Signed>"),
            S3Fault.NoSuchBucket => Error(404, "NoSuchBucket"),
            _ => Execute(request, request.Path.Value!["/bucket".Length..].TrimStart('/'), upload.ToArray()),
        };
        if (fault == S3Fault.LostAnswer)
        {
            context.Abort();
            return;
        }

        response.StatusCode = status;
        response.ContentLength = body.Length;
        await response.Body.WriteAsync(
            fault is S3Fault.CutBody or S3Fault.StalledBody ? body[..(body.Length / 2)] : body
        );
        if (fault == S3Fault.StalledBody)
            await Task.Delay(Timeout.Infinite, context.RequestAborted);
    }

    private (int Status, byte[] Body) Execute(HttpRequest request, string key, byte[] upload)
    {
        switch (request.Method)
        {
            case "PUT"
                when Service == S3Service.ObjectLock
                    && request.Headers.ContentMD5 != Convert.ToBase64String(MD5.HashData(upload)):
                return Error(400, "InvalidRequest");
            case "PUT" when Service == S3Service.Backblaze && request.Headers.IfNoneMatch == "*":
                return Error(501, "NotImplemented");
            case "DELETE" when Service == S3Service.Google && !Objects.ContainsKey(key):
                return Error(404, "NoSuchKey");
            case "GET" when Archived.Contains(key):
                return Error(403, "InvalidObjectState");
            case "PUT" when request.Headers.IfNoneMatch == "*" && Objects.ContainsKey(key):
                return Error(412, "PreconditionFailed");
            case "PUT":
                Objects[key] = upload;
                return (200, []);
            case "DELETE":
                Objects.TryRemove(key, out _);
                return (200, []);
            case "GET" when key.Length == 0:
                return (200, List($"{request.Query["prefix"]}", int.Parse($"0{request.Query["continuation-token"]}")));
            default:
                return Objects.TryGetValue(key, out var bytes) ? (200, bytes) : Error(404, "NoSuchKey");
        }
    }

    private byte[] List(string prefix, int page)
    {
        var entries = Objects
            .Where(o => o.Key.StartsWith(prefix, StringComparison.Ordinal))
            .Select(o =>
                o.Key.IndexOf('/', prefix.Length) is >= 0 and var slash
                    ? $"<CommonPrefixes><Prefix>{o.Key[..(slash + 1)]}</Prefix></CommonPrefixes>"
                    : $"<Contents><Key>{o.Key}</Key><Size>{o.Value.Length}</Size></Contents>"
            )
            .Distinct()
            .Order()
            .ToList();
        var more = $"<IsTruncated>true</IsTruncated><NextContinuationToken>{page + 1}</NextContinuationToken>";
        return Xml(
            $"<ListBucketResult>{entries.ElementAtOrDefault(page)}{(page + 1 < entries.Count ? more : "")}</ListBucketResult>"
        );
    }
}
