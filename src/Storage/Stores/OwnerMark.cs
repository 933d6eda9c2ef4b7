using System.Diagnostics;
using System.Text;
using Microsoft.Win32.SafeHandles;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Storage.Stores;

/// <summary>
/// The file <c>owner</c>, with which a process shows that it uses a directory. File locks can't show that on every
/// mount, for example between a container and its host. The owner changes the file every second, and deletes it when it
/// closes the directory. A newcomer leaves a mark alone while it changes (<see cref="OwnerMarkObserver"/>). An owner
/// that was paused for long may find its mark replaced, and must then write no more. Thread-safe.
/// </summary>
internal sealed class OwnerMark : IDisposable
{
    /// <summary>How long a mark must stay unchanged before a newcomer may replace it.</summary>
    public static readonly TimeSpan Lifetime = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan _renewalInterval = TimeSpan.FromSeconds(1);

    private readonly string _root;
    private readonly Lock _gate = new();
    private readonly CancellationTokenSource _lost = new();
    private readonly ManualResetEventSlim _closed = new();
    private readonly OwnerMarkText _text;
    private long _renewals;
    private long _renewedAt = Stopwatch.GetTimestamp();
    private volatile string? _lossReason;

    private OwnerMark(string root, OwnerMarkText text)
    {
        _root = root;
        _text = text;
    }

    /// <summary>Is cancelled when the mark turns out to be replaced or deleted.</summary>
    public CancellationToken Lost => _lost.Token;

    /// <summary>The error for a lost mark; null until then.</summary>
    public string? LossReason => _lossReason;

    public static string FileOf(string root) => Path.Combine(root, "owner");

    /// <summary>Marks a directory. Blocks until it is known whether the owner of an existing mark is alive.</summary>
    /// <param name="hasReliableLock">Whether the caller holds a lock that every process on its machine observes.</param>
    /// <returns>Null if another process uses the directory.</returns>
    /// <exception cref="IOException"/>
    public static OwnerMark? TryTake(string root, bool hasReliableLock)
    {
        OwnerState found;
        while ((found = OwnerMarkObserver.Observe(root, hasReliableLock)) == OwnerState.Unknown)
            Thread.Sleep(OwnerMarkObserver.PollInterval);
        if (found == OwnerState.Alive)
            return null;
        // A paused owner may be about to write through its open handle. That must not reach the new mark.
        if (found != OwnerState.None)
            File.Delete(FileOf(root));

        var mark = new OwnerMark(root, OwnerMarkText.OfThisProcess(hasReliableLock));
        if (!mark.TryCreate())
            return null;
        // Two newcomers may have waited for the same mark to expire. The one that has replaced it last wins.
        if (found == OwnerState.Expired)
        {
            Thread.Sleep(_renewalInterval);
            mark.Renew();
        }

        if (mark.LossReason is not null)
            return null;
        // The application may starve the thread pool.
        new Thread(mark.RenewUntilClosed) { IsBackground = true, Name = $"owner {Path.GetFileName(root)}" }.Start();
        return mark;
    }

    /// <summary>Checks that no newcomer can have replaced the mark. Reads it only if a renewal is overdue.</summary>
    /// <exception cref="StorageException">The mark is lost.</exception>
    /// <exception cref="IOException"/>
    public void Confirm()
    {
        if (Stopwatch.GetElapsedTime(Volatile.Read(ref _renewedAt)) > Lifetime / 2)
            Renew();
        if (_lossReason is { } reason)
            throw new StorageException(reason);
    }

    /// <summary>Renews the mark, and returns whether it is lost. One that can't be read counts as held.</summary>
    /// <exception cref="StorageException">An earlier renewal has not ended in time.</exception>
    public bool IsLost(TimeSpan timeout)
    {
        if (!_gate.TryEnter(timeout))
            throw new StorageException($"a write to {FileOf(_root)} has not ended within {timeout.TotalSeconds:0.#} s");
        _gate.Exit();
        TryRenew();
        return _lossReason is not null;
    }

    public void Dispose()
    {
        lock (_gate)
        {
            if (_closed.IsSet)
                return;
            _closed.Set();
            try
            {
                if (_text.HasSameOwner(OwnerMarkText.Read(_root)))
                    File.Delete(FileOf(_root));
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                // The mark expires, as after a crash.
            }
        }
    }

    private bool TryCreate()
    {
        FileStream file;
        try
        {
            file = new FileStream(FileOf(_root), FileMode.CreateNew, FileAccess.Write, OwnerMarkText.Sharing, 0);
        }
        catch (IOException) when (File.Exists(FileOf(_root)))
        {
            return false;
        }

        try
        {
            using (file)
            {
                file.Write(Encode());
                // Otherwise a power failure could leave an empty mark, for which the next start would wait.
                DurableFile.Sync(file);
            }

            return true;
        }
        catch (IOException)
        {
            File.Delete(FileOf(_root));
            throw;
        }
    }

    private void RenewUntilClosed()
    {
        while (!_closed.Wait(_renewalInterval) && _lossReason is null)
            TryRenew();
    }

    private void TryRenew()
    {
        try
        {
            Renew();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // If the error lasts, Confirm throws it, and so fails the store's next write.
        }
    }

    private void Renew()
    {
        lock (_gate)
        {
            if (_closed.IsSet || _lossReason is not null)
                return;
            var began = Stopwatch.GetTimestamp();
            // Network file systems show a change to other machines once the file is closed.
            using var file = OpenIfExists();
            var found = file is null ? null : OwnerMarkText.Read(file);
            if (file is not null && _text.HasSameOwner(found))
            {
                RandomAccess.Write(file, Encode(), fileOffset: 0);
                Volatile.Write(ref _renewedAt, began);
                return;
            }

            var cause = found is null
                ? "was opened by another process, or its file 'owner' was deleted"
                : $"was opened{found.By}";
            _lossReason = $"data directory {_root} {cause}. Only one node may write there, so this one stops";
        }

        _lost.Cancel();
    }

    private SafeFileHandle? OpenIfExists()
    {
        try
        {
            return File.OpenHandle(FileOf(_root), FileMode.Open, FileAccess.ReadWrite, OwnerMarkText.Sharing);
        }
        catch (IOException e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            return null;
        }
    }

    private byte[] Encode() => Encoding.UTF8.GetBytes(_text.Renewed(++_renewals).Line);
}
