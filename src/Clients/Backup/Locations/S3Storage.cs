using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using Amazon;
using Amazon.Runtime;
using Amazon.S3;
using Amazon.S3.Model;
using InvalidRequestException = TiKvActors.Client.InvalidRequestException;

namespace TiKvActors.Backup.Locations;

/// <summary>
/// A location in S3, or in a server with its API. The SDK finds the credentials. Calls are retried here instead of in
/// the SDK, whose retries and timeout don't cover the body of a response.
/// </summary>
internal sealed class S3Storage : IBackupStorage
{
    private const int Attempts = 8;

    private readonly AmazonS3Client _s3;
    private readonly string _bucket;
    private readonly string _prefix;

    /// <param name="url">s3://BUCKET/PREFIX?endpoint=URL&amp;region=NAME</param>
    /// <exception cref="InvalidRequestException">
    /// The URL is malformed. The message doesn't quote it, in case it has a secret.
    /// </exception>
    public S3Storage(string url, AWSCredentials? credentials = null)
    {
        if (BucketUrl.TryParse(url, "endpoint", "region") is not { } location)
        {
            throw new InvalidRequestException(
                "an S3 location is s3://BUCKET/PREFIX, with at most the parameters endpoint=URL and region=NAME. "
                    + "Credentials come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, a profile, "
                    + "or the machine's role"
            );
        }

        _bucket = location.Bucket;
        _prefix = location.Prefix;
        var config = Configure(location.Parameters["endpoint"], location.Parameters["region"]);
        _s3 = credentials is null ? new AmazonS3Client(config) : new AmazonS3Client(credentials, config);
    }

    /// <summary>The timeout of one attempt to move a file, which has about 8 MiB.</summary>
    public TimeSpan AttemptTimeout { get; init; } = TimeSpan.FromSeconds(60);

    /// <summary>The pause after the first failed attempt. Each further one is twice as long.</summary>
    public TimeSpan FirstPause { get; init; } = TimeSpan.FromMilliseconds(200);

    public bool IsObjectStore => true;

    public string Describe(string path) => $"s3://{_bucket}/{_prefix}{path}".TrimEnd('/');

    [SuppressMessage("Security", "CA5351", Justification = "MD5 is the checksum that all servers know.")]
    public Task<bool> WriteAsync(
        string path,
        ReadOnlyMemory<byte> bytes,
        bool overwrite,
        CancellationToken cancellation
    ) =>
        CallAsync(
            "write",
            path,
            async attempt =>
            {
                var array = MemoryMarshal.TryGetArray(bytes, out var segment) ? segment : bytes.ToArray();
                var request = new PutObjectRequest
                {
                    BucketName = _bucket,
                    Key = _prefix + path,
                    InputStream = new MemoryStream(array.Array!, array.Offset, array.Count, writable: false),
                    UseChunkEncoding = false,
                    // A bucket with Object Lock requires a checksum.
                    MD5Digest = Convert.ToBase64String(MD5.HashData(bytes.Span)),
                    IfNoneMatch = overwrite ? null : "*",
                };
                try
                {
                    await _s3.PutObjectAsync(request, attempt);
                    return true;
                }
                catch (AmazonS3Exception e) when (e.StatusCode == HttpStatusCode.PreconditionFailed)
                {
                    return false;
                }
                catch (AmazonS3Exception e) when (!overwrite && e.ErrorCode == "NotImplemented")
                {
                    // Backblaze has no conditional writes.
                    return await ReadAsync(path, attempt) is null
                        && await WriteAsync(path, bytes, overwrite: true, attempt);
                }
            },
            cancellation
        );

    public Task<byte[]?> ReadAsync(string path, CancellationToken cancellation) =>
        CallAsync(
            "read",
            path,
            async attempt =>
            {
                try
                {
                    using var response = await _s3.GetObjectAsync(_bucket, _prefix + path, attempt);
                    var bytes = new MemoryStream((int)Math.Clamp(response.ContentLength, 0, Array.MaxLength));
                    await response.ResponseStream.CopyToAsync(bytes, attempt);
                    return bytes.Length == bytes.Capacity ? bytes.GetBuffer() : bytes.ToArray();
                }
                catch (AmazonS3Exception e) when (e.ErrorCode == "NoSuchKey")
                {
                    return null;
                }
                catch (AmazonS3Exception e) when (e.ErrorCode == "InvalidObjectState")
                {
                    throw BackupUnreadableException.Archived(Describe(path));
                }
            },
            cancellation
        );

    public async Task<IReadOnlyList<string>> ListFoldersAsync(CancellationToken cancellation) =>
        [
            .. (await ListAsync("", cancellation))
                .SelectMany(page => page.CommonPrefixes ?? [])
                .Select(key => key[_prefix.Length..^1]),
        ];

    public async Task<IReadOnlyDictionary<string, long>> ListFilesAsync(
        string folder,
        CancellationToken cancellation
    ) =>
        (await ListAsync(folder + "/", cancellation))
            .SelectMany(page => page.S3Objects ?? [])
            .Where(file => !file.Key.EndsWith('/'))
            .ToDictionary(file => file.Key[(_prefix.Length + folder.Length + 1)..], file => file.Size ?? 0);

    public Task DeleteAsync(string path, CancellationToken cancellation) =>
        CallAsync(
            "delete",
            path,
            async attempt =>
            {
                try
                {
                    return await _s3.DeleteObjectAsync(_bucket, _prefix + path, attempt);
                }
                catch (AmazonS3Exception e) when (e.ErrorCode == "NoSuchKey")
                {
                    // Unlike S3, Google's storage reports a missing file.
                    return null;
                }
            },
            cancellation
        );

    public void Dispose() => _s3.Dispose();

    private static AmazonS3Config Configure(string? endpoint, string? region)
    {
        // Many servers don't know the SDK's own checksums. The manifest has the SHA-256 of each file.
        var config = new AmazonS3Config
        {
            HttpClientFactory = new S3HttpClientFactory(),
            MaxErrorRetry = 0,
            RequestChecksumCalculation = RequestChecksumCalculation.WHEN_REQUIRED,
            ResponseChecksumValidation = ResponseChecksumValidation.WHEN_REQUIRED,
        };
        if (region?.All(c => char.IsAsciiLetterOrDigit(c) || c == '-') == false || region == "")
            throw new InvalidRequestException("the region of an S3 location is a name such as eu-central-1");
        if ((endpoint ?? config.ServiceURL) is not { } server)
        {
            config.RegionEndpoint = region is null
                ? config.RegionEndpoint ?? RegionEndpoint.USEast1
                : RegionEndpoint.GetBySystemName(region);
            return config;
        }

        if (
            !Uri.TryCreate(server, UriKind.Absolute, out var uri)
            || uri is not { Scheme: "http" or "https", UserInfo: "", Query: "" }
        )
            throw new InvalidRequestException(
                "the endpoint of an S3 location is http://HOST:PORT or https://HOST:PORT"
            );
        config.ServiceURL = server;
        config.ForcePathStyle = true;
        config.AuthenticationRegion = region
            ?? Environment.GetEnvironmentVariable("AWS_REGION")
            ?? RegionEndpoint.USEast1.SystemName;
        return config;
    }

    private async Task<List<ListObjectsV2Response>> ListAsync(string folder, CancellationToken cancellation)
    {
        var request = new ListObjectsV2Request
        {
            BucketName = _bucket,
            Prefix = _prefix + folder,
            Delimiter = "/",
        };
        var pages = new List<ListObjectsV2Response>();
        do
        {
            pages.Add(
                await CallAsync("list", folder, attempt => _s3.ListObjectsV2Async(request, attempt), cancellation)
            );
            request.ContinuationToken = pages[^1].NextContinuationToken;
        } while (pages[^1].IsTruncated == true);
        return pages;
    }

    private async Task<T> CallAsync<T>(
        string verb,
        string path,
        Func<CancellationToken, Task<T>> call,
        CancellationToken cancellation
    )
    {
        for (var failures = 0; ; failures++)
        {
            using var attempt = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            attempt.CancelAfter(AttemptTimeout);
            try
            {
                return await call(attempt.Token);
            }
            catch (Exception e) when (e is not BackupException)
            {
                cancellation.ThrowIfCancellationRequested();
                // The cause is omitted, because a server's response may quote the signed request.
                if (!MayPass(e) || failures + 1 == Attempts)
                    throw new BackupException($"cannot {verb} {Describe(path)}: {Explain(e)}");
            }

            await Task.Delay(FirstPause * (1 << failures), cancellation);
        }
    }

    private static bool MayPass(Exception failure) =>
        failure switch
        {
            AmazonServiceException e => (int)e.StatusCode
                is 0
                    or 200
                    or 408
                    or 409
                    or 429
                    or (>= 500 and not (501 or 507))
                // The SDK says NotFound if the body is cut short, which would tell whether the file or the bucket is
                // missing.
                || e.ErrorCode is "RequestTimeout" or "NotFound",
            _ => failure
                is HttpRequestException
                    or IOException
                    or SocketException
                    or TimeoutException
                    or OperationCanceledException,
        };

    private string Explain(Exception failure)
    {
        var text = failure switch
        {
            OperationCanceledException => $"no response within {AttemptTimeout.TotalSeconds:0.#} s",
            AmazonServiceException { StatusCode: > 0 } e => $"{(int)e.StatusCode} {e.ErrorCode}: {e.Message}",
            _ => FailureText.WithCause(failure),
        };
        // The SDK appends a body that it cannot parse.
        return text.Split(" Response Body:")[0];
    }
}
