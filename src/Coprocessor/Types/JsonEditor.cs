namespace TiKvActors.Coprocessor.Types;

/// <summary>Builds JSON values from other ones.</summary>
internal sealed class JsonEditor(EvalContext context)
{
    /// <summary>Pays for an entry of a sorted dictionary, and returns a copy of its key.</summary>
    public static byte[] CopyKey(ReadOnlySpan<byte> key, EvalContext context)
    {
        context.Spend(8 * Json.MemberSteps + key.Length);
        context.Allocate(Json.InstanceBytes + key.Length);
        return key.ToArray();
    }

    /// <summary>Returns the value if it isn't nested too deeply.</summary>
    /// <exception cref="SqlException">It is.</exception>
    public Json CheckDepth(Json json) => DepthOf(json) <= Json.MaxDepth ? json : throw Json.TooDeep();

    /// <summary>Returns a result, and releases all other memory that was allocated since a mark.</summary>
    public Json ReleaseSince(long mark, Json result)
    {
        context.Budget.ReleaseSince(mark, result.RetainedBytes);
        return result;
    }

    /// <summary>Replaces the value at a path, if there is one.</summary>
    public Json Replace(Json document, JsonPath path, Json value) => Change(document, path.Legs, _ => value);

    /// <summary>Adds a value to the container that a path leads into, unless the path has a value.</summary>
    public Json Insert(Json document, JsonPath path, Json value)
    {
        if (path.Legs is not [.. var parents, var last])
            return document;
        return Change(document, parents, parent =>
        {
            var index = IndexOf(parent, last);
            if (index >= 0 || IsItself(parent, last))
                return parent;
            if (last.Key is null)
                return Json.OfArray(ElementsOf(parent).Append(value), context);
            if (parent.Type != JsonType.Object)
                return parent;
            var added = new JsonMember(last.Key, value);
            var members = parent.Members.Take(~index).Append(added).Concat(parent.Members.Skip(~index));
            return Json.OfMembers(JsonType.Object, members, context);
        });
    }

    /// <summary>Replaces the value at a path, or inserts it.</summary>
    public Json Set(Json document, JsonPath path, Json value)
    {
        var isFound = false;
        var replaced = Change(document, path.Legs, _ =>
        {
            isFound = true;
            return value;
        });
        return isFound ? replaced : Insert(document, path, value);
    }

    /// <summary>
    /// Appends to the array at a path. TiDB and TiKV append the elements of an array one by one. MySQL nests it.
    /// </summary>
    public Json Append(Json document, JsonPath path, Json value) =>
        Change(document, path.Legs, old => Json.OfArray(ElementsOf(old).Concat(ElementsOf(value)), context));

    /// <exception cref="SqlException">The path is that of the whole document.</exception>
    public Json Remove(Json document, JsonPath path)
    {
        if (path.Legs is not [.. var parents, var last])
            throw new SqlException(
                SqlErrorCode.JsonPathIsRoot,
                "The path expression '$' is not allowed in this context."
            );
        return Change(document, parents, parent =>
        {
            var index = IndexOf(parent, last);
            if (index < 0)
                return parent;
            return Json.OfMembers(parent.Type, parent.Members.Where((_, i) => i != index), context);
        });
    }

    /// <summary>Merges each run of objects into one object, and then joins all that remains into one array.</summary>
    public Json Merge(IEnumerable<Json> documents)
    {
        var parts = new List<Json>();
        foreach (var document in documents)
        {
            if (document.Type == JsonType.Object && parts is [.., { Type: JsonType.Object } previous])
                parts[^1] = MergeObjects(previous, document);
            else
                parts.Add(document);
        }

        return parts is [var only] ? only : Json.OfArray(parts.SelectMany(ElementsOf), context);
    }

    /// <summary>Applies a patch as RFC 7396 describes.</summary>
    public Json Patch(Json target, Json patch)
    {
        if (patch.Type != JsonType.Object)
            return patch;
        var mark = context.Budget.Bytes;
        var members = MembersOf(target);
        foreach (var (key, value) in MembersOf(patch))
        {
            if (value is { Type: JsonType.Literal, Boolean: null })
                members.Remove(key);
            else
                members[key] = Patch(members.GetValueOrDefault(key, Json.Null), value);
        }

        return ReleaseSince(mark, Json.OfObject(members, context));
    }

    /// <summary>
    /// Returns whether a leg is <c>[0]</c> of a value that is no array, and so represents that value.
    /// </summary>
    private static bool IsItself(Json json, JsonPathLeg leg) =>
        json.Type != JsonType.Array && leg is { Key: null, Index: 0 };

    /// <summary>Returns the elements of an array. Any other value counts as an array of itself.</summary>
    private static IEnumerable<Json> ElementsOf(Json json) => json.Type == JsonType.Array ? json.Values : [json];

    /// <summary>Returns the members of an object. Other values have none.</summary>
    private SortedDictionary<byte[], Json> MembersOf(Json json)
    {
        var members = new SortedDictionary<byte[], Json>(Json.KeyOrder);
        foreach (var (key, value) in json.Type == JsonType.Object ? json.Members : [])
            members[CopyKey(key.Span, context)] = value;
        return members;
    }

    /// <summary>Returns the number of containers around the innermost value.</summary>
    private int DepthOf(Json json)
    {
        context.Spend(2 * Json.MemberSteps);
        var depth = 0;
        foreach (var (_, value) in json.Members)
            depth = Math.Max(depth, 1 + DepthOf(value));
        return depth;
    }

    /// <returns>The index of a leg's member; negative if none, as for <see cref="Json.IndexOf"/>.</returns>
    private int IndexOf(Json json, JsonPathLeg leg)
    {
        if (json.Type != (leg.Key is null ? JsonType.Array : JsonType.Object))
            return -1;
        if (leg.Key is not null)
            return json.IndexOf(leg.Key, context);
        var index = leg.Index < 0 ? json.Count + leg.Index : leg.Index;
        return index >= 0 && index < json.Count ? (int)index : -1;
    }

    /// <summary>Changes the value that some legs lead to. If there is none, the result is the same document.</summary>
    private Json Change(Json json, ReadOnlySpan<JsonPathLeg> legs, Func<Json, Json> change)
    {
        context.Spend(legs.Length);
        while (!legs.IsEmpty && IsItself(json, legs[0]))
            legs = legs[1..];
        if (legs.IsEmpty)
            return change(json);
        var index = IndexOf(json, legs[0]);
        if (index < 0)
            return json;
        var mark = context.Budget.Bytes;
        var old = json.ValueAt(index);
        var changed = Change(old, legs[1..], change);
        if (changed == old)
            return json;
        var members = json.Members.Select((member, i) => i == index ? member with { Value = changed } : member);
        return ReleaseSince(mark, Json.OfMembers(json.Type, members, context));
    }

    private Json MergeObjects(Json first, Json second)
    {
        var mark = context.Budget.Bytes;
        var members = MembersOf(first);
        foreach (var (key, value) in MembersOf(second))
            members[key] = members.TryGetValue(key, out var old) ? Merge([old, value]) : value;
        return ReleaseSince(mark, Json.OfObject(members, context));
    }
}
