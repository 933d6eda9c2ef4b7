using System.Buffers.Text;
using System.Text.RegularExpressions;
using Azure;
using Azure.Core;
using Azure.Core.Pipeline;
using Azure.Identity;
using Azure.Storage;
using Azure.Storage.Blobs;
using Azure.Storage.Blobs.Models;
using TiKvActors.Client;

namespace TiKvActors.Backup.Locations;

/// <summary>A location in Azure Blob Storage. The SDK finds the credentials, and retries calls.</summary>
internal sealed partial class AzureStorage : IBackupStorage
{
    private const string KeyVariable = "AZURE_STORAGE_KEY";

    private static readonly HttpClientTransport _transport = new(BufferingHandler.CreateClient());

    /// <summary>All locations share it, because it remembers which source of credentials has worked.</summary>
    private static readonly Lazy<TokenCredential> _defaultCredential = new(() =>
        new DefaultAzureCredential(new DefaultAzureCredentialOptions { Transport = _transport })
    );

    private readonly Lazy<BlobContainerClient> _container;
    private readonly string _name;
    private readonly string _prefix;

    /// <param name="url">azure://CONTAINER/PREFIX?account=NAME&amp;endpoint=URL</param>
    /// <param name="key">The account's key. Null: that of the environment, if any.</param>
    /// <exception cref="InvalidRequestException">
    /// The URL is malformed. The message doesn't quote it, in case it has a secret.
    /// </exception>
    public AzureStorage(string url, string? key = null)
    {
        var location = BucketUrl.TryParse(url, "account", "endpoint") ?? throw Malformed();
        var account = location.Parameters["account"] ?? "";
        if (!AccountName().IsMatch(account))
            throw Malformed();
        var endpoint = location.Parameters["endpoint"] ?? $"https://{account}.blob.core.windows.net";
        if (
            !Uri.TryCreate($"{endpoint.TrimEnd('/')}/{location.Bucket}", UriKind.Absolute, out var container)
            || container is not { Scheme: "http" or "https", UserInfo: "", Query: "", Fragment: "" }
        )
            throw new InvalidRequestException("the endpoint of an Azure location is the URL of the account's blobs");

        _name = location.Bucket;
        _prefix = location.Prefix;
        _container = new(() => Connect(container, account, key ?? Environment.GetEnvironmentVariable(KeyVariable)));
    }

    /// <summary>The timeout of one attempt to move a file, which has about 8 MiB.</summary>
    public TimeSpan AttemptTimeout { get; init; } = TimeSpan.FromSeconds(60);

    /// <summary>The pause after the first failed attempt. Each further one is twice as long.</summary>
    public TimeSpan FirstPause { get; init; } = TimeSpan.FromMilliseconds(200);

    public bool IsObjectStore => true;

    public string Describe(string path) => $"azure://{_name}/{_prefix}{path}".TrimEnd('/');

    public Task<bool> WriteAsync(
        string path,
        ReadOnlyMemory<byte> bytes,
        bool overwrite,
        CancellationToken cancellation
    ) =>
        CallAsync(
            "write",
            path,
            async () =>
            {
                try
                {
                    await BlobOf(path).UploadAsync(new BinaryData(bytes), overwrite, cancellation);
                    return true;
                }
                catch (RequestFailedException e) when (e.ErrorCode == BlobErrorCode.BlobAlreadyExists)
                {
                    return false;
                }
            },
            cancellation
        );

    public Task<byte[]?> ReadAsync(string path, CancellationToken cancellation) =>
        CallAsync(
            "read",
            path,
            async () =>
            {
                try
                {
                    return (await BlobOf(path).DownloadContentAsync(cancellation)).Value.Content.ToArray();
                }
                catch (RequestFailedException e) when (e.ErrorCode == BlobErrorCode.BlobNotFound)
                {
                    return null;
                }
                catch (RequestFailedException e) when (e.ErrorCode == BlobErrorCode.BlobArchived)
                {
                    throw BackupUnreadableException.Archived(Describe(path));
                }
            },
            cancellation
        );

    public async Task<IReadOnlyList<string>> ListFoldersAsync(CancellationToken cancellation) =>
        [
            .. (await ListAsync("", cancellation))
                .Where(item => item.IsPrefix)
                .Select(item => item.Prefix[_prefix.Length..^1]),
        ];

    public async Task<IReadOnlyDictionary<string, long>> ListFilesAsync(
        string folder,
        CancellationToken cancellation
    ) =>
        (await ListAsync(folder + "/", cancellation))
            .Where(item => item.IsBlob)
            .ToDictionary(
                item => item.Blob.Name[(_prefix.Length + folder.Length + 1)..],
                item => item.Blob.Properties.ContentLength ?? 0
            );

    public Task DeleteAsync(string path, CancellationToken cancellation) =>
        CallAsync(
            "delete",
            path,
            () => BlobOf(path).DeleteIfExistsAsync(cancellationToken: cancellation),
            cancellation
        );

    /// <summary>An account with a hierarchical namespace keeps empty directories, as blobs with a mark.</summary>
    public Task DeleteFolderAsync(string folder, CancellationToken cancellation) =>
        CallAsync(
            "delete",
            folder,
            async () =>
            {
                try
                {
                    var found = await BlobOf(folder).GetPropertiesAsync(cancellationToken: cancellation);
                    return found.Value.Metadata.ContainsKey("hdi_isfolder")
                        && await BlobOf(folder).DeleteIfExistsAsync(cancellationToken: cancellation);
                }
                catch (RequestFailedException e) when (e.Status == 404 || e.ErrorCode == "DirectoryIsNotEmpty")
                {
                    return false;
                }
            },
            cancellation
        );

    /// <summary>All locations share their connections.</summary>
    public void Dispose() { }

    private static InvalidRequestException Malformed() =>
        new(
            "an Azure location is azure://CONTAINER/PREFIX?account=NAME, with at most the further parameter "
                + $"endpoint=URL. Credentials come from {KeyVariable}, or are Azure's default ones"
        );

    /// <summary>Omits the details of a response, which may quote the signed request.</summary>
    internal static string Explain(Exception failure) =>
        failure switch
        {
            AggregateException retries => Explain(retries.InnerExceptions[^1]),
            RequestFailedException { ErrorCode: "BlobImmutableDueToPolicy" or "BlobImmutableDueToLegalHold" } e =>
                $"the container is immutable ({e.ErrorCode}), but backups must replace and delete files. "
                    + "Protect them with blob versioning or soft delete instead",
            RequestFailedException { Status: > 0 } e => $"{e.Status} {e.ErrorCode}".TrimEnd(),
            CredentialUnavailableException =>
                $"no credentials were found: use a managed identity, run az login, or set {KeyVariable}. "
                    + failure.Message.ReplaceLineEndings(" "),
            OperationCanceledException => "no response in time",
            _ => FailureText.WithCause(failure),
        };

    [GeneratedRegex(@"^[a-z0-9]{3,24}\z")]
    private static partial Regex AccountName();

    /// <summary>Only these hosts get a token, because it is valid for all accounts of its identity.</summary>
    [GeneratedRegex(@"\.blob\.(core\.(windows\.net|chinacloudapi\.cn|usgovcloudapi\.net)|storage\.azure\.net)\z")]
    private static partial Regex AzureHost();

    private BlobContainerClient Connect(Uri container, string account, string? key)
    {
        var options = new BlobClientOptions
        {
            Transport = _transport,
            Retry =
            {
                MaxRetries = 7,
                Delay = FirstPause,
                NetworkTimeout = AttemptTimeout,
            },
        };
        if (string.IsNullOrEmpty(key))
            return container.Scheme == "https" && AzureHost().IsMatch(container.Host)
                ? new BlobContainerClient(container, _defaultCredential.Value, options)
                : throw new AuthenticationFailedException(
                    $"an endpoint outside Azure, or without https, needs {KeyVariable}"
                );
        return Base64.IsValid(key)
            ? new BlobContainerClient(container, new StorageSharedKeyCredential(account, key), options)
            : throw new AuthenticationFailedException($"{KeyVariable} is not an account's key, which is in Base64");
    }

    private BlobClient BlobOf(string path) => _container.Value.GetBlobClient(_prefix + path);

    private Task<List<BlobHierarchyItem>> ListAsync(string folder, CancellationToken cancellation) =>
        CallAsync(
            "list",
            folder,
            async () =>
            {
                var options = new GetBlobsByHierarchyOptions { Prefix = _prefix + folder, Delimiter = "/" };
                return await _container.Value.GetBlobsByHierarchyAsync(options, cancellation).ToListAsync(cancellation);
            },
            cancellation
        );

    private async Task<T> CallAsync<T>(string verb, string path, Func<Task<T>> call, CancellationToken cancellation)
    {
        try
        {
            return await call();
        }
        catch (Exception e) when (e is not BackupException)
        {
            cancellation.ThrowIfCancellationRequested();
            throw new BackupException($"cannot {verb} {Describe(path)}: {Explain(e)}");
        }
    }
}
