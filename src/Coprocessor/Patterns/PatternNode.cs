namespace TiKvActors.Coprocessor.Patterns;

/// <summary>A condition on a position between two characters.</summary>
[Flags]
internal enum Anchors : byte
{
    None = 0,
    TextStart = 1,
    TextEnd = 1 << 1,
    LineStart = 1 << 2,
    LineEnd = 1 << 3,
    WordBoundary = 1 << 4,
    NoWordBoundary = 1 << 5,
}

/// <summary>A part of a parsed pattern.</summary>
/// <param name="CanBeEmpty">True if the node can match without taking a character.</param>
/// <param name="Height">The number of levels below the node.</param>
/// <param name="Copies">The number of copies of the most repeated part after counted repetitions are expanded.</param>
internal closed record PatternNode(bool CanBeEmpty, int Height = 0, int Copies = 1)
{
    internal sealed record Character(CharacterSet Set) : PatternNode(CanBeEmpty: false);

    internal sealed record Anchor(Anchors Condition) : PatternNode(CanBeEmpty: true);

    /// <summary>Parts that follow each other. Without parts, it matches the empty text.</summary>
    internal sealed record Sequence(List<PatternNode> Parts)
        : PatternNode(Parts.All(part => part.CanBeEmpty), HeightOf(Parts), CopiesOf(Parts));

    /// <summary>Alternatives, of which earlier ones are preferred.</summary>
    internal sealed record Choice(List<PatternNode> Parts)
        : PatternNode(Parts.Any(part => part.CanBeEmpty), HeightOf(Parts), CopiesOf(Parts));

    /// <param name="Number">Counts the opening parentheses from 1.</param>
    internal sealed record Group(PatternNode Body, int Number)
        : PatternNode(Body.CanBeEmpty, Body.Height + 1, Body.Copies);

    /// <param name="Max">Null if there is no limit.</param>
    /// <param name="IsLazy">True if fewer repetitions are preferred.</param>
    internal sealed record Repeat(PatternNode Body, int Min, int? Max, bool IsLazy)
        : PatternNode(Min == 0 || Body.CanBeEmpty, Body.Height + 1, Body.Copies * Math.Max(1, Max ?? Min));

    private static int HeightOf(List<PatternNode> parts) => 1 + (parts.Max(part => (int?)part.Height) ?? 0);

    private static int CopiesOf(List<PatternNode> parts) => parts.Max(part => (int?)part.Copies) ?? 1;
}
