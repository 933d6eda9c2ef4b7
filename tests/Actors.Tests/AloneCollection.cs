namespace TiKvActors.Actors.Tests;

/// <summary>
/// These tests measure the memory of the process, or pause it to collect garbage, so no other tests run beside them.
/// </summary>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class AloneCollection
{
    public const string Name = "alone";
}
