namespace TiKvActors.Tests.Shared;

/// <summary>These tests measure the memory of the process, so no other tests run at the same time.</summary>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class AloneCollection
{
    public const string Name = "alone";
}
