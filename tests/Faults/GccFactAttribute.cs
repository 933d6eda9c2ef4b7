namespace TiKvActors.Faults;

/// <summary>A test that needs a preloaded library.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class GccFactAttribute : FactAttribute
{
    public GccFactAttribute() => Skip = Gcc.Unavailable;
}

/// <inheritdoc cref="GccFactAttribute"/>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class GccTheoryAttribute : TheoryAttribute
{
    public GccTheoryAttribute() => Skip = Gcc.Unavailable;
}
