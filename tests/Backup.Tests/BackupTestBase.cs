namespace TiKvActors.Backup.Tests;

/// <summary>Gives each test a location, and ways to get between the steps of a job.</summary>
public abstract class BackupTestBase : RowTestBase, IDisposable
{
    /// <summary>
    /// At this rate a page has 4 KiB, so <see cref="RowTestBase.Rows"/> take several pages, and yet only a tenth of a
    /// second.
    /// </summary>
    protected const long SmallPages = 256 << 10;

    private readonly TemporaryDirectory _folder = new();

    protected BackupTestBase() => Location = BackupLocation.Open(_folder.File("backups"));

    protected BackupLocation Location { get; }

    public void Dispose()
    {
        Location.Dispose();
        _folder.Dispose();
        GC.SuppressFinalize(this);
    }

    protected string WriteFile(string name, string text)
    {
        File.WriteAllText(_folder.File(name), text);
        return _folder.File(name);
    }

    /// <summary>Returns a progress that holds a job after its first pages of rows, for one action each.</summary>
    protected static IProgress<TransferProgress> Between(params Func<Task>[] actions) =>
        new Interludes(new(actions), minKeys: 1);

    /// <summary>Returns a progress that holds a backup for an action before it reads any row.</summary>
    protected static IProgress<TransferProgress> AtStart(Func<Task> action) =>
        new Interludes(new([action]), minKeys: 0);

    /// <summary>Returns a progress that holds a job for an action once it has processed a number of keys.</summary>
    protected static IProgress<TransferProgress> AfterKeys(long keys, Func<Task> action) =>
        new Interludes(new([action]), keys);

    /// <summary>Cancels a job after its first page of rows.</summary>
    protected static async Task InterruptAsync(Func<IProgress<TransferProgress>, CancellationToken, Task> job)
    {
        using var stop = new CancellationTokenSource();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => job(Between(stop.CancelAsync), stop.Token));
    }

    private sealed class Interludes(Queue<Func<Task>> actions, long minKeys) : IProgress<TransferProgress>
    {
        public void Report(TransferProgress value)
        {
            if (value is { Step: "back up" or "write" } && value.Keys >= minKeys && actions.TryDequeue(out var action))
                Task.Run(action).GetAwaiter().GetResult();
        }
    }
}
