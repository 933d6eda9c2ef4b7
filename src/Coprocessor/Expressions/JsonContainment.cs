using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>Computes <c>JSON_CONTAINS</c>. It indexes the large arrays that it searches often.</summary>
internal sealed class JsonContainment(Json target, Json candidate, EvalContext context)
{
    private const int SearchesWithoutIndex = 8;
    private const int MinIndexedBytes = 256;

    /// <summary>The large arrays of the target, by their place in memory.</summary>
    private Dictionary<ReadOnlyMemory<byte>, (int Searches, JsonArrayIndex? Index)>? _arrays;
    private bool? _hasLargeDoubles;

    public bool Evaluate() => Contains(target, candidate);

    private bool Contains(Json whole, Json part)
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
        context.Spend(2 * Json.MemberSteps);
        if (part.Type == JsonType.Array)
            return part.Members.All(element => Contains(array, element.Value));
        return IndexFor(array) is { } index
            ? index.HasMatch(part, Contains)
            : array.Members.Any(element => Contains(element.Value, part));
    }

    /// <summary>Counts a search of an array.</summary>
    /// <returns>Null if an index is not yet worth its cost.</returns>
    private JsonArrayIndex? IndexFor(Json array)
    {
        if (array.Data.Length < MinIndexedBytes || array.Count == 1)
            return null;
        _arrays ??= [];
        var (searches, index) = _arrays.GetValueOrDefault(array.Data);
        if (searches == 0)
            context.Allocate(2 * Json.InstanceBytes);
        if (searches == SearchesWithoutIndex)
        {
            _hasLargeDoubles ??= HasLargeDouble(target) || HasLargeDouble(candidate);
            index = new JsonArrayIndex(array, _hasLargeDoubles.Value, context);
        }

        _arrays[array.Data] = (searches + 1, index);
        return index;
    }

    private bool HasLargeDouble(Json json)
    {
        context.Spend(2 * Json.MemberSteps);
        return json.IsContainer
            ? json.Values.Any(HasLargeDouble)
            : json.Type == JsonType.Double && JsonArrayIndex.IsLarge(json.Real);
    }
}
