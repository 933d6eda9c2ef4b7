using TiKvActors.Persistence.Rows;

namespace TiKvActors.Persistence.Projections;

/// <summary>A projection as this instance of the application has added it.</summary>
internal sealed record ProjectionDeclaration(
    string Name,
    string Tag,
    Type Handler,
    string ReadJournalId,
    string? ClientName,
    TikvProjectionOptions Options
)
{
    /// <summary>A wall-clock time before this instance has persisted any event.</summary>
    public DateTimeOffset AddedAt { get; } = DateTimeOffset.UtcNow;

    public IndexName Index => IndexName.OfTag(Tag);

    /// <summary>Identifies the tag and the handler's code. A leader's name ends with it.</summary>
    public string Version => $"(tag {Tag}, build {Handler.Module.ModuleVersionId:N})";

    /// <exception cref="InvalidOperationException">One application cannot have both projections.</exception>
    public void CheckBeside(ProjectionDeclaration other)
    {
        if (Name == other.Name)
            throw new InvalidOperationException($"the services already have the projection {Name}");
        var areAlike =
            (Handler, Tag, ReadJournalId, ClientName)
            == (other.Handler, other.Tag, other.ReadJournalId, other.ClientName);
        if (areAlike || Options.PreviousName == other.Name || other.Options.PreviousName == Name)
            throw new InvalidOperationException(
                $"{other.Name} and {Name} are one projection, which would apply each event twice: add it only once. "
                    + "To rename it, add the new name, with the old one as its PreviousName"
            );
    }
}
