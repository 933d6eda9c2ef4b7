using System.Text.Json.Nodes;

namespace TiKvActors.Client.Tables;

/// <summary>
/// Relates JSON to the cases of a shape's unions. The JSON doesn't name its case, so a read tells objects apart by the
/// names of their members.
/// </summary>
internal static class UnionShapes
{
    private const string CasePrefix = "[$case=";

    public static string PathOfCase(string union, string name) =>
        RecordShape.Join(union, $"{CasePrefix}{RecordShape.Escape(name)}]");

    public static bool IsCase(string path) => RecordShape.NameOf(path).StartsWith(CasePrefix, StringComparison.Ordinal);

    extension(RecordShape shape)
    {
        public List<string> CasesOf(string union) =>
            [.. shape.Members.Keys.Where(path => IsCase(path) && RecordShape.ParentOf(path) == union)];

        /// <summary>Returns whether a path has a class, or a union of classes.</summary>
        public bool IsAlwaysObject(string path) =>
            shape.KindOf(path) == RecordShape.Union
                ? shape.CasesOf(path).TrueForAll(shape.IsAlwaysObject)
                : shape.KindOf(path) == "object";

        /// <summary>Returns whether a case has all members of an object.</summary>
        public bool Fits(string unionCase, JsonObject value) =>
            !value.Select(member => member.Key).Except(shape.NamesIn(unionCase)).Any();

        /// <summary>Returns the case as which a class with this shape reads one that it lacks; null if none.</summary>
        /// <param name="owner">The shape that has the case.</param>
        public string? FindLookalike(RecordShape owner, string unionCase)
        {
            if (!owner.IsObject(unionCase))
                return null;
            var candidates = shape.CasesOf(RecordShape.ParentOf(unionCase)).FindAll(shape.IsObject);
            var known = owner.NamesIn(unionCase).Intersect(candidates.SelectMany(shape.NamesIn)).ToList();
            candidates.RemoveAll(candidate => known.Except(shape.NamesIn(candidate)).Any());
            return candidates is [var only] ? only : null;
        }

        private bool IsObject(string path) =>
            shape.KindOf(path) is "object" or "dictionary"
            || shape.KindOf(path)!.StartsWith(RecordShape.Recursive, StringComparison.Ordinal);

        private IEnumerable<string> NamesIn(string path) =>
            shape
                .Members.Keys.Where(member => RecordShape.IsMember(member) && RecordShape.ParentOf(member) == path)
                .Select(RecordShape.JsonNameOf);
    }
}
