namespace TiKvActors.Protocol;

internal sealed partial class LogBackupSpec
{
    /// <summary>Returns the location and the source of the key, in the form of a schedule.</summary>
    public BackupScheduleSpec ToPlace() =>
        new()
        {
            Location = Location,
            KeyFile = KeyFile,
            KeyVariable = KeyVariable,
        };
}
