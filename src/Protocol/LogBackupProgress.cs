namespace TiKvActors.Protocol;

internal sealed partial class LogBackupProgress
{
    /// <summary>Records that the checkpoint can no longer be restored from as far back as before.</summary>
    public void NoteLostFiles()
    {
        GapEnd = Checkpoint;
        GapReason = "files of the log or of its full backup were lost";
    }
}
