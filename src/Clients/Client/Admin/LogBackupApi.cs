using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;
using Change = TiKvActors.Protocol.ChangeLogBackupRequest.Types.Change;

namespace TiKvActors.Client.Admin;

/// <summary>Manages the log backup tasks, which PD's node runs. Thread-safe.</summary>
public sealed class LogBackupApi
{
    private readonly ClusterConnection _connection;

    internal LogBackupApi(ClusterConnection connection) => _connection = connection;

    /// <summary>Lists the log backup tasks in the order of their names.</summary>
    public async Task<IReadOnlyList<LogBackupTaskInfo>> ListAsync(CancellationToken cancellationToken = default)
    {
        var response = await _connection
            .AskPdAsync<ListLogBackupsResponse>(
                "listing the log backup tasks",
                () => new ListLogBackupsRequest(),
                cancellationToken
            )
            .ConfigureAwait(false);
        return response.LogBackups.Select(status => new LogBackupTaskInfo(status)).ToList();
    }

    /// <summary>Finds a log backup task by its name.</summary>
    /// <returns>Null if there is no such log backup task.</returns>
    public async Task<LogBackupTaskInfo?> GetAsync(string name, CancellationToken cancellationToken = default) =>
        (await ListAsync(cancellationToken).ConfigureAwait(false)).FirstOrDefault(info =>
            info.LogBackupTask.Name == name
        );

    /// <summary>
    /// Creates a log backup task, which begins after the call has returned. Creating the same one again is harmless.
    /// </summary>
    /// <exception cref="ServerErrorException">The task is invalid, or a different one has its name.</exception>
    /// <exception cref="UndeterminedException">PD did not respond in time.</exception>
    public Task CreateAsync(LogBackupTask task, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(task);
        var spec = new LogBackupSpec
        {
            Name = task.Name,
            Location = task.Location,
            Keyspace = task.Keyspace ?? "",
            KeyFile = task.KeyFile ?? "",
            KeyVariable = task.KeyVariable ?? "",
            KeepMillis = (long)task.KeepFor.TotalMilliseconds,
            MaxGcLagMillis = (long)task.MaxGcLag.TotalMilliseconds,
        };
        return _connection.ChangePdAsync<LogBackupResponse>(
            "creating a log backup task",
            () => new CreateLogBackupRequest { Spec = spec },
            cancellationToken
        );
    }

    /// <summary>
    /// Pauses a log backup task, and waits until it has stopped writing. It still blocks GC, up to
    /// <see cref="LogBackupTask.MaxGcLag"/>.
    /// </summary>
    /// <exception cref="ServerErrorException">There is no such log backup task.</exception>
    /// <exception cref="UndeterminedException">
    /// PD did not respond in time, or the task did not stop in time.
    /// </exception>
    public Task PauseAsync(string name, CancellationToken cancellationToken = default) =>
        StopAsync(name, Change.Pause, cancellationToken);

    /// <summary>Resumes a log backup task from its checkpoint.</summary>
    /// <exception cref="ServerErrorException">There is no such log backup task.</exception>
    /// <exception cref="UndeterminedException">PD did not respond in time.</exception>
    public Task ResumeAsync(string name, CancellationToken cancellationToken = default) =>
        ChangeAsync(name, Change.Resume, cancellationToken);

    /// <summary>
    /// Removes a log backup task, and waits until it has stopped writing. What it has written stays, and can be
    /// restored.
    /// </summary>
    /// <inheritdoc cref="PauseAsync" path="/exception"/>
    public Task RemoveAsync(string name, CancellationToken cancellationToken = default) =>
        StopAsync(name, Change.Remove, cancellationToken);

    private async Task StopAsync(string name, Change change, CancellationToken cancellationToken)
    {
        await ChangeAsync(name, change, cancellationToken).ConfigureAwait(false);
        await _connection
            .WaitUntilStoppedAsync<ListLogBackupsResponse>(
                $"stopping log backup task {name}",
                () => new ListLogBackupsRequest(),
                response => response.Stopping.Contains(name),
                cancellationToken
            )
            .ConfigureAwait(false);
    }

    private Task<LogBackupResponse> ChangeAsync(string name, Change change, CancellationToken cancellationToken) =>
        _connection.ChangePdAsync<LogBackupResponse>(
            $"change of log backup task {name}",
            () => new ChangeLogBackupRequest { Name = name, Change = change },
            cancellationToken
        );
}
