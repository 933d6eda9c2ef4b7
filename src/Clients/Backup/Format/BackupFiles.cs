using System.Buffers;
using System.Collections.Concurrent;
using System.IO.Compression;
using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;
using Google.Protobuf;
using TiKvActors.Backup.Locations;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Format;

/// <summary>Reads and writes the files of one backup (docs/internals/backup.md). Thread-safe.</summary>
internal sealed partial class BackupFiles(IBackupStorage storage, string name, BackupKey? key) : IBackupDataFiles
{
    /// <summary>A data file ends with the page of rows that makes it this large, before compression.</summary>
    public const int FileBytes = 8 << 20;

    /// <summary>The number of data files that are read or written at a time.</summary>
    public const int Parallelism = 4;

    private const string ManifestFile = "manifest.json";
    private const string ProgressFile = "progress.json";

    /// <summary>Has one name, so that immutable storage is left with only one.</summary>
    private const string CheckFile = ".write-check";

    /// <summary>More than any data file has: <see cref="FileBytes"/>, a page, and the largest row.</summary>
    private const int MaxFileBytes = 32 << 20;

    private static readonly TimeSpan _cleanupTimeout = TimeSpan.FromSeconds(10);

    private readonly ConcurrentQueue<string> _written = [];

    /// <summary>
    /// The data files that this object has written, and that no progress, manifest or segment can list.
    /// </summary>
    private readonly ConcurrentDictionary<string, bool> _unlisted = [];

    public string Name => name;

    public BackupKey? Key => key;

    /// <summary>The text with which a node can open the location; null if none.</summary>
    public string? Location { get; init; }

    public static bool IsDataFile(string name) => DataFileName().IsMatch(name);

    public static bool IsName(string name) => BackupName().IsMatch(name);

    /// <summary>Returns the name of a directory for a probe. Lists of backups ignore it.</summary>
    public static string NewProbeName() => $".probe-{Guid.NewGuid():N}";

    public static bool IsProbeName(string name) => ProbeName().IsMatch(name);

    public override string ToString() => storage.Describe(Name);

    /// <summary>Refuses an object store that doesn't let files be deleted, before a job leaves any there.</summary>
    public async Task CheckMutableAsync(CancellationToken cancellation)
    {
        if (!storage.IsObjectStore)
            return;
        await storage.WriteAsync(CheckFile, Array.Empty<byte>(), overwrite: true, cancellation);
        await storage.DeleteAsync(CheckFile, cancellation);
    }

    /// <summary>Returns whether a failure shows that the backup is complete, but archived.</summary>
    public bool IsArchived(BackupException failure) =>
        (failure as BackupUnreadableException)?.ArchivedFile == Describe(ManifestFile);

    /// <summary>Reads the manifest or, if there is none, the progress of the unfinished backup.</summary>
    /// <returns>Null if there is neither.</returns>
    /// <inheritdoc cref="ManifestCodec.Decode(byte[], string, BackupKey, string)" path="/exception"/>
    public async Task<Manifest?> FindManifestAsync(CancellationToken cancellation)
    {
        // A backup that ends meanwhile writes its manifest, and then deletes its progress.
        foreach (var file in new[] { ManifestFile, ProgressFile, ManifestFile })
        {
            if (await storage.ReadAsync(PathOf(file), cancellation) is { } bytes)
                return ManifestCodec.Decode(bytes, Describe(file), key);
        }

        return (await storage.ListFilesAsync(Name, cancellation)).Keys.Any(IsDataFile)
            ? throw new BackupUnreadableException($"{Describe(ManifestFile)} is missing")
            : null;
    }

    public async Task<Manifest> ReadManifestAsync(CancellationToken cancellation) =>
        await FindManifestAsync(cancellation) ?? throw new BackupNotFoundException($"there is no backup {this}");

    /// <summary>Reads the manifest of a backup whose rows are needed.</summary>
    public async Task<(Manifest Manifest, ManifestContent Content)> ReadCompleteAsync(CancellationToken cancellation)
    {
        var manifest = await ReadManifestAsync(cancellation);
        if (!manifest.IsComplete)
            throw new BackupException($"backup {this} is unfinished: it is still running, or was interrupted");
        var content = ContentOf(manifest);
        return content.Sections.Any(s => s.Gaps().Any()) || !content.AllFiles().All(file => IsDataFile(file.Name))
            ? throw Damaged(ManifestFile, "its files don't cover its ranges")
            : (manifest, content);
    }

    /// <summary>
    /// Also refuses a plain backup if there is a key: it could be a forgery in the place of the encrypted one.
    /// </summary>
    public ManifestContent ContentOf(Manifest manifest) =>
        key is not null && !manifest.IsEncrypted
            ? throw new BackupException($"backup {this} is not encrypted, but an encryption key was given")
            : manifest.Content
                ?? throw new BackupException(
                    $"backup {this} is encrypted: its key must be given (tkv: "
                        + "--encryption-key-file or --encryption-key-env)"
                );

    public Task WriteProgressAsync(ManifestSummary summary, ManifestContent content, CancellationToken cancellation) =>
        WriteListAsync(
            PathOf(ProgressFile),
            ManifestCodec.Encode(summary, content, key),
            content.AllFiles(),
            cancellation
        );

    /// <summary>Replaces a file that lists data files.</summary>
    public async Task WriteListAsync(
        string path,
        byte[] bytes,
        IEnumerable<DataFile> listed,
        CancellationToken cancellation
    )
    {
        var added = listed.Select(file => file.Name).Where(_unlisted.ContainsKey).ToList();
        added.ForEach(file => _unlisted.TryRemove(file, out _));
        try
        {
            await storage.WriteAsync(path, bytes, overwrite: true, cancellation);
        }
        catch (BackupException) when (!storage.IsObjectStore)
        {
            if (!(await storage.ReadAsync(path, cancellation)).AsSpan().SequenceEqual(bytes))
                added.ForEach(file => _unlisted[file] = true);
            throw;
        }
    }

    /// <summary>Deletes the orphaned data files of a failed or cancelled job, if the storage allows it.</summary>
    public async Task DeleteUnlistedAsync()
    {
        // The timeout is for each file, so that only a storage that doesn't respond aborts the work.
        var deleting = Concurrently.ForEachAsync(
            _unlisted.Keys.ToAsyncEnumerable(),
            4 * Parallelism,
            async (file, stop) =>
            {
                using var timeout = CancellationTokenSource.CreateLinkedTokenSource(stop);
                timeout.CancelAfter(_cleanupTimeout);
                await storage.DeleteAsync(PathOf(file), timeout.Token);
                _unlisted.TryRemove(file, out _);
            },
            CancellationToken.None
        );
        // The job reports its own failure. The files that remain are deleted when the backup is complete, or when the
        // log expires.
        await deleting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Deletes the data files of an unfinished backup that has started again.</summary>
    public async Task DeleteRowsAsync(ManifestContent abandoned, CancellationToken cancellation)
    {
        await CheckUnfinishedAsync(cancellation);
        await DeleteAsync(abandoned.AllFiles().Select(file => file.Name), cancellation);
    }

    /// <summary>Checks that no other program has completed or deleted the backup.</summary>
    public async Task CheckUnfinishedAsync(CancellationToken cancellation)
    {
        var files = await storage.ListFilesAsync(Name, cancellation);
        if (files.ContainsKey(ManifestFile))
            throw new JobEndedException($"another program has completed backup {this} meanwhile");
        // A listing can miss a file being replaced.
        if (!files.ContainsKey(ProgressFile) && await storage.ReadAsync(PathOf(ProgressFile), cancellation) is null)
            throw new JobEndedException($"backup {this} was deleted while it ran");
    }

    /// <summary>
    /// Deletes the data files that this object has written, unless a manifest or a progress may refer to them.
    /// </summary>
    public async Task DeleteStrayFilesAsync(CancellationToken cancellation)
    {
        if (
            await storage.ReadAsync(PathOf(ProgressFile), cancellation) is not null
            || await storage.ReadAsync(PathOf(ManifestFile), cancellation) is not null
        )
            return;
        foreach (var file in (await storage.ListFilesAsync(Name, cancellation)).Keys.Intersect(_written))
            await storage.DeleteAsync(PathOf(file), cancellation);
        await storage.DeleteFolderAsync(Name, cancellation);
    }

    /// <summary>Completes the backup, and deletes what interrupted attempts have left.</summary>
    public async Task WriteManifestAsync(
        ManifestSummary summary,
        ManifestContent content,
        CancellationToken cancellation
    )
    {
        if (await FindLostFileAsync(content, cancellation) is { } lost)
            throw new BackupException($"{lost} was deleted or changed while the backup ran");
        // Save the progress first, so that a retry reuses all files if writing the manifest fails.
        if (content.AllFiles().Any(file => _unlisted.ContainsKey(file.Name)))
            await WriteProgressAsync(summary with { EndTimestamp = 0 }, content, cancellation);
        // If two jobs write the same backup, only one may delete the files that it doesn't know. The manifest that
        // exists may also be this one, from an attempt whose response was lost.
        var bytes = ManifestCodec.Encode(summary, content, key);
        if (
            !await storage.WriteAsync(PathOf(ManifestFile), bytes, overwrite: false, cancellation)
            && !(await storage.ReadAsync(PathOf(ManifestFile), cancellation)).AsSpan().SequenceEqual(bytes)
        )
            throw new BackupException($"another program has completed backup {this} meanwhile");
        await DeleteExceptAsync([ManifestFile, .. content.AllFiles().Select(file => file.Name)], cancellation);
    }

    /// <returns>The full name of a data file that is missing, or has another size; null if none.</returns>
    public async Task<string?> FindLostFileAsync(ManifestContent content, CancellationToken cancellation)
    {
        var sizes = await storage.ListFilesAsync(Name, cancellation);
        var lost = content.AllFiles().FirstOrDefault(file => sizes.GetValueOrDefault(file.Name) != file.StoredBytes);
        return lost is null ? null : Describe(lost.Name);
    }

    /// <summary>
    /// Deletes the backup's own files, the manifest first, so that what an interruption leaves doesn't look complete.
    /// </summary>
    /// <returns>False if there were none.</returns>
    public async Task<bool> DeleteAsync(CancellationToken cancellation)
    {
        var files = await storage.ListFilesAsync(Name, cancellation);
        if (!files.Keys.Any(OwnFileName().IsMatch))
            return false;
        // Other programs have files of these names, too.
        if (!files.Keys.Any(IsDataFile) && !files.Keys.All(OwnFileName().IsMatch))
            await ReadManifestAsync(cancellation);
        await storage.DeleteAsync(PathOf(ManifestFile), cancellation);
        await DeleteExceptAsync([], cancellation);
        await storage.DeleteFolderAsync(Name, cancellation);
        return true;
    }

    /// <summary>Treats a file that a node has written for the job like one that this object has written.</summary>
    public void Adopt(DataFile file)
    {
        _written.Enqueue(file.Name);
        _unlisted[file.Name] = true;
    }

    /// <summary>Writes a tiny data file, which a process reads to prove that it shares location and key.</summary>
    public Task<DataFile> WriteProbeAsync(CancellationToken cancellation)
    {
        var rows = new ArrayBufferWriter<byte>();
        PackedRow.Write(rows, "probe"u8, [], validUntil: 0);
        return WriteRowsAsync(rows.WrittenMemory, RowsChecksum.Of(rows.WrittenSpan), cancellation);
    }

    /// <param name="sum">The checksum that the stores have computed. A restore compares it with the rows.</param>
    public Task<DataFile> WriteRowsAsync(ReadOnlyMemory<byte> rows, RowsChecksum sum, CancellationToken cancellation)
    {
        var file = $"{Guid.NewGuid():N}.rows";
        _written.Enqueue(file);
        return WriteRowsAsync(file, rows, sum, cancellation);
    }

    public async Task<DataFile> WriteRowsAsync(
        string file,
        ReadOnlyMemory<byte> rows,
        RowsChecksum sum,
        CancellationToken cancellation
    )
    {
        // Compression moves to the thread pool, because the caller may run on a socket's I/O thread.
        await Task.Yield();
        var buffer = ArrayPool<byte>.Shared.Rent((int)ZstandardEncoder.GetMaxCompressedLength(rows.Length));
        if (!ZstandardEncoder.TryCompress(rows.Span, buffer, out var length, quality: 1, windowLog2: 20))
            throw new InvalidOperationException($"the rows of {file} could not be compressed");
        ReadOnlyMemory<byte> stored = buffer.AsMemory(0, length);
        if (key is not null)
            stored = key.Encrypt(stored.Span, associated: Encoding.ASCII.GetBytes(file));
        var hash = ByteString.CopyFrom(SHA256.HashData(stored.Span));
        _unlisted[file] = true;
        await storage.WriteAsync(PathOf(file), stored, overwrite: true, cancellation);
        ArrayPool<byte>.Shared.Return(buffer);
        return new DataFile(file, stored.Length, hash, sum);
    }

    public async Task<ReadOnlyMemory<byte>> ReadRowsAsync(DataFile file, CancellationToken cancellation)
    {
        var stored = await storage.ReadAsync(PathOf(file.Name), cancellation)
            ?? throw new BackupUnreadableException($"{Describe(file.Name)} is missing");
        if (stored.Length != file.StoredBytes)
            throw Damaged(file.Name, $"it has {stored.Length} bytes instead of {file.StoredBytes}");
        if (!file.Sha256.Span.SequenceEqual(SHA256.HashData(stored)))
            throw Damaged(file.Name, "its checksum doesn't match");
        try
        {
            var compressed = key?.Decrypt(stored, associated: Encoding.ASCII.GetBytes(file.Name)) ?? stored;
            if (!ZstandardDecoder.TryGetMaxDecompressedLength(compressed, out var maxLength))
                throw Damaged(file.Name, "it is no Zstandard frame");
            var buffer = GC.AllocateUninitializedArray<byte>((int)Math.Min(maxLength, MaxFileBytes));
            if (!ZstandardDecoder.TryDecompress(compressed, buffer, out var length))
                throw Damaged(file.Name, "it can't be decompressed");
            var rows = buffer.AsMemory(0, length);
            return RowsChecksum.Of(rows.Span) == file.Rows
                ? rows
                : throw Damaged(file.Name, "its rows are not those that were read");
        }
        catch (Exception e) when (e is CryptographicException or InvalidDataException)
        {
            throw Damaged(file.Name, e.Message);
        }
    }

    public Task VerifyAsync(
        IReadOnlyList<DataFile> files,
        IProgress<TransferProgress>? progress,
        CancellationToken cancellation
    )
    {
        var meter = new TransferMeter(progress, "check files", files.Sum(file => file.Rows.Bytes));
        return Concurrently.ForEachAsync(
            files.ToAsyncEnumerable(),
            Parallelism,
            async (file, token) =>
            {
                await ReadRowsAsync(file, token);
                meter.Add(file.Rows.Keys, file.Rows.Bytes);
            },
            cancellation
        );
    }

    private async Task DeleteExceptAsync(HashSet<string> kept, CancellationToken cancellation) =>
        await DeleteAsync((await storage.ListFilesAsync(Name, cancellation)).Keys.Except(kept), cancellation);

    private Task DeleteAsync(IEnumerable<string> files, CancellationToken cancellation) =>
        Concurrently.ForEachAsync(
            files.Where(file => OwnFileName().IsMatch(file)).ToAsyncEnumerable(),
            4 * Parallelism,
            (file, token) => storage.DeleteAsync(PathOf(file), token),
            cancellation
        );

    private string Describe(string file) => storage.Describe(PathOf(file));

    private string PathOf(string file) => $"{Name}/{file}";

    private BackupUnreadableException Damaged(string file, string reason) =>
        new($"{Describe(file)} is damaged: {reason}");

    [GeneratedRegex(@"\A[A-Za-z0-9_-][A-Za-z0-9._-]{0,99}\z")]
    private static partial Regex BackupName();

    [GeneratedRegex(@"\A\.probe-[0-9a-f]{32}\z")]
    private static partial Regex ProbeName();

    [GeneratedRegex(@"\A[0-9a-f]{32}\.rows\z")]
    private static partial Regex DataFileName();

    [GeneratedRegex(@"\A([0-9a-f]{32}\.rows|manifest\.json|progress\.json)(\.[0-9a-f]{32}\.tmp)?\z")]
    private static partial Regex OwnFileName();
}
