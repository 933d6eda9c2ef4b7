using TiKvActors.Storage.Journal;

namespace TiKvActors.Support;

internal static class JournalExtensions
{
    /// <summary>Appends events of one persistence id.</summary>
    public static Task AppendAsync(
        this JournalEngine journal,
        string persistenceId,
        IReadOnlyList<(long SequenceNr, byte[] Record)> events
    ) => journal.AppendAsync([.. events.Select(e => (persistenceId, e.SequenceNr, e.Record))]);
}
