using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;
using Change = TiKvActors.Protocol.ChangeBackupScheduleRequest.Types.Change;

namespace TiKvActors.Client.Admin;

/// <summary>Manages the schedules by which PD takes backups. Thread-safe.</summary>
public sealed class BackupScheduleApi
{
    private readonly ClusterConnection _connection;

    internal BackupScheduleApi(ClusterConnection connection) => _connection = connection;

    /// <summary>Lists the schedules in the order of their names.</summary>
    public async Task<IReadOnlyList<BackupScheduleInfo>> ListAsync(CancellationToken cancellationToken = default)
    {
        var response = await _connection
            .AskPdAsync<ListBackupSchedulesResponse>(
                "listing the backup schedules",
                () => new ListBackupSchedulesRequest(),
                cancellationToken
            )
            .ConfigureAwait(false);
        return response.Schedules.Select(status => new BackupScheduleInfo(status)).ToList();
    }

    /// <summary>Finds a schedule by its name.</summary>
    /// <returns>Null if there is no such schedule.</returns>
    public async Task<BackupScheduleInfo?> GetAsync(string name, CancellationToken cancellationToken = default) =>
        (await ListAsync(cancellationToken).ConfigureAwait(false)).FirstOrDefault(info => info.Schedule.Name == name);

    /// <summary>Adds a schedule. Adding the same one again is harmless.</summary>
    /// <exception cref="InvalidRequestException">The retention is not positive.</exception>
    /// <exception cref="ServerErrorException">
    /// The schedule is invalid, a different one has its name, or the PD nodes don't share its directory.
    /// </exception>
    /// <exception cref="UndeterminedException">PD did not respond in time.</exception>
    public async Task<BackupScheduleInfo> AddAsync(
        BackupSchedule schedule,
        CancellationToken cancellationToken = default
    )
    {
        if (schedule.KeepCount <= 0 || schedule.KeepFor <= TimeSpan.Zero)
            throw new InvalidRequestException(
                "the number of backups to keep, and the time for which to keep them, must be more than 0"
            );
        var spec = new BackupScheduleSpec
        {
            Name = schedule.Name,
            Cron = schedule.Cron,
            Location = schedule.Location,
            Keyspace = schedule.Keyspace ?? "",
            KeepCount = schedule.KeepCount ?? 0,
            KeepMillis = (long)Math.Ceiling(schedule.KeepFor?.TotalMilliseconds ?? 0),
            KeyFile = schedule.KeyFile ?? "",
            KeyVariable = schedule.KeyVariable ?? "",
        };
        if (schedule.BytesPerSecond is { } rate)
            spec.BytesPerSecond = rate;
        var response = await _connection
            .ChangePdAsync<BackupScheduleResponse>(
                "adding a backup schedule",
                () => new AddBackupScheduleRequest { Spec = spec },
                cancellationToken
            )
            .ConfigureAwait(false);
        return new(response.Schedule);
    }

    /// <summary>
    /// Starts a backup now, even if the schedule is paused, unless one is running. Does not wait for the backup.
    /// </summary>
    /// <exception cref="ServerErrorException">There is no such schedule.</exception>
    /// <exception cref="UndeterminedException">PD did not respond in time.</exception>
    public async Task<BackupScheduleInfo> RunAsync(string name, CancellationToken cancellationToken = default) =>
        new(await ChangeAsync(name, Change.Run, cancellationToken).ConfigureAwait(false));

    /// <summary>Pauses a schedule, stops its current backup, and waits for that.</summary>
    /// <exception cref="ServerErrorException">There is no such schedule.</exception>
    /// <exception cref="UndeterminedException">PD did not respond in time, or the backup did not stop.</exception>
    public async Task<BackupScheduleInfo> PauseAsync(string name, CancellationToken cancellationToken = default) =>
        new(await StopAsync(name, Change.Pause, cancellationToken).ConfigureAwait(false));

    /// <summary>Resumes a schedule. If it has missed a backup, it begins one immediately.</summary>
    /// <inheritdoc cref="RunAsync"/>
    public async Task<BackupScheduleInfo> ResumeAsync(string name, CancellationToken cancellationToken = default) =>
        new(await ChangeAsync(name, Change.Resume, cancellationToken).ConfigureAwait(false));

    /// <summary>Removes a schedule, stops its current backup, and waits for that. Its backups stay.</summary>
    /// <inheritdoc cref="PauseAsync" path="/exception"/>
    public Task RemoveAsync(string name, CancellationToken cancellationToken = default) =>
        StopAsync(name, Change.Remove, cancellationToken);

    private async Task<BackupScheduleStatus> StopAsync(string name, Change change, CancellationToken cancellationToken)
    {
        var status = await ChangeAsync(name, change, cancellationToken).ConfigureAwait(false);
        await _connection
            .WaitUntilStoppedAsync<ListBackupSchedulesResponse>(
                $"stopping the backup of schedule {name}",
                () => new ListBackupSchedulesRequest(),
                response => response.Stopping.Contains(name),
                cancellationToken
            )
            .ConfigureAwait(false);
        return status;
    }

    private async Task<BackupScheduleStatus> ChangeAsync(
        string name,
        Change change,
        CancellationToken cancellationToken
    )
    {
        var response = await _connection
            .ChangePdAsync<BackupScheduleResponse>(
                $"change of backup schedule {name}",
                () => new ChangeBackupScheduleRequest { Name = name, Change = change },
                cancellationToken
            )
            .ConfigureAwait(false);
        return response.Schedule;
    }
}
