using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>
/// Computes <c>JSON_CONTAINS</c>. The nesting of arrays doesn't matter for it, so it compares their leaves: the scalars
/// and objects in them.
/// </summary>
internal sealed class JsonContainment(EvalContext context)
{
    /// <summary>Searching an array for this many leaves is cheaper than sorting it.</summary>
    private const int FewLeaves = 16;

    public bool Contains(Json whole, Json part)
    {
        context.Spend(Json.MemberSteps);
        if (whole.Type == JsonType.Array)
            return ArrayContains(whole, part);
        if (whole.Type != JsonType.Object || part.Type != JsonType.Object)
            return whole.CompareTo(part, context) == 0;
        foreach (var (key, value) in part.Members)
        {
            if (whole.Find(key.Span, context) is not { } own || !Contains(own, value))
                return false;
        }

        return true;
    }

    private bool ArrayContains(Json array, Json part)
    {
        if (LeavesOf(part).Take(FewLeaves + 1).Count() <= FewLeaves)
            return LeavesOf(part).All(leaf => LeavesOf(array).Any(own => Contains(own, leaf)));
        var mark = context.Budget.Bytes;
        var isContained = ContainsAll(LeavesOf(array), LeavesOf(part));
        context.Budget.ReleaseSince(mark);
        return isContained;
    }

    private bool ContainsAll(IEnumerable<Json> leaves, IEnumerable<Json> wanted)
    {
        // A double can equal several large integers, so both together have no total order.
        var order = Comparer<Json>.Create((a, b) => a.CompareTo(b, context));
        var doubles = new SortedSet<Json>(order);
        var otherScalars = new SortedSet<Json>(order);
        var objects = new List<Json>();
        foreach (var leaf in leaves)
        {
            context.Allocate(Json.InstanceBytes);
            if (leaf.Type == JsonType.Object)
                objects.Add(leaf);
            else
                (leaf.Type == JsonType.Double ? doubles : otherScalars).Add(leaf);
        }

        var position = 0;
        return wanted.All(leaf =>
            leaf.Type == JsonType.Object
                ? TryFind(objects, leaf, ref position)
                : otherScalars.Contains(leaf) || doubles.Contains(leaf)
        );
    }

    /// <summary>
    /// Searches cyclically from the last match. Objects can't be sorted by containment, but two arrays in the same
    /// order need only one pass.
    /// </summary>
    private bool TryFind(List<Json> objects, Json part, ref int position)
    {
        for (var tried = 0; tried < objects.Count; tried++)
        {
            if (Contains(objects[position], part))
                return true;
            position = (position + 1) % objects.Count;
        }

        return false;
    }

    private IEnumerable<Json> LeavesOf(Json json) => json.Type == JsonType.Array ? LeavesOfArray(json) : [json];

    private IEnumerable<Json> LeavesOfArray(Json array)
    {
        foreach (var (_, element) in array.Members)
        {
            context.Spend(2 * Json.MemberSteps);
            foreach (var leaf in LeavesOf(element))
            {
                context.Spend(1);
                yield return leaf;
            }
        }
    }
}
