namespace TiKvActors.Persistence;

/// <summary>
/// Another incarnation of a persistent actor has written since this one recovered. Nothing was written, and Akka stops this incarnation.
/// </summary>
public sealed class WriterFencedException : Exception
{
    internal WriterFencedException(string id, long attempted, long highest)
        : base($"event {attempted} of \"{id}\" was refused, because another actor with this persistence id has reached event {highest}")
    {
    }
}
