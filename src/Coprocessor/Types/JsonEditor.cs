namespace TiKvActors.Coprocessor.Types;

/// <summary>Builds JSON values from other ones, and charges each container to the request's budget.</summary>
internal sealed class JsonEditor(EvalContext context)
{
    /// <summary>The approximate memory usage of a decoded member.</summary>
    private const int MemberBytes = 32;

    public Json ArrayOf(ICollection<Json> elements)
    {
        context.Spend(SizeOf(elements));
        return Json.OfMembers(elements);
    }

    public Json ObjectOf(SortedDictionary<byte[], Json> members)
    {
        context.Spend(SizeOf(members.Values) + members.Keys.Sum(key => (long)key.Length));
        return Json.OfMembers(members.Values, members.Keys);
    }

    /// <summary>Returns the value if it isn't nested too deeply.</summary>
    /// <exception cref="SqlException">It is.</exception>
    public Json CheckDepth(Json json) => DepthOf(json) <= Json.MaxDepth ? json : throw Json.TooDeep();

    /// <summary>Replaces the value at a path, if there is one.</summary>
    public Json Replace(Json document, JsonPath path, Json value) => Change(document, path.Legs, _ => value);

    /// <summary>Adds a value to the container that a path leads into, unless the path has a value.</summary>
    public Json Insert(Json document, JsonPath path, Json value)
    {
        if (path.Legs is not [.. var parents, var last])
            return document;
        return Change(document, parents, parent =>
        {
            if (IndexOf(parent, last) >= 0 || IsItself(parent, last))
                return parent;
            if (last.Key is null)
                return ArrayOf([.. ElementsOf(parent), value]);
            if (parent.Type != JsonType.Object)
                return parent;
            var members = MembersOf(parent);
            members[last.Key] = value;
            return ObjectOf(members);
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
        Change(document, path.Legs, old => ArrayOf([.. ElementsOf(old), .. ElementsOf(value)]));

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
            var members = parent.Members.ToList();
            members.RemoveAt(index);
            return Rebuild(parent, members);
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

        return parts is [var only] ? only : ArrayOf([.. parts.SelectMany(ElementsOf)]);
    }

    /// <summary>Applies a patch as RFC 7396 describes.</summary>
    public Json Patch(Json target, Json patch)
    {
        if (patch.Type != JsonType.Object)
            return patch;
        var members = MembersOf(target);
        foreach (var (key, value) in MembersOf(patch))
        {
            if (value is { Type: JsonType.Literal, Boolean: null })
                members.Remove(key);
            else
                members[key] = Patch(members.GetValueOrDefault(key, Json.Null), value);
        }

        return ObjectOf(members);
    }

    private static long SizeOf(IEnumerable<Json> values) => values.Sum(value => (long)MemberBytes + value.Data.Length);

    /// <summary>
    /// Returns whether a leg is <c>[0]</c> of a value that is no array, and so represents that value.
    /// </summary>
    private static bool IsItself(Json json, JsonPathLeg leg) =>
        json.Type != JsonType.Array && leg is { Key: null, Index: 0 };

    /// <summary>Returns the elements of an array. Any other value counts as an array of itself.</summary>
    private IEnumerable<Json> ElementsOf(Json json)
    {
        if (json.Type != JsonType.Array)
            return [json];
        context.Spend(json.Members.Length * (long)sizeof(long));
        return json.Members.Select(member => member.Value);
    }

    /// <summary>Returns the members of an object. Other values have none.</summary>
    private SortedDictionary<byte[], Json> MembersOf(Json json)
    {
        var members = new SortedDictionary<byte[], Json>(Json.KeyOrder);
        foreach (var (key, value) in json.Type == JsonType.Object ? json.Members : [])
        {
            context.Spend(4 * MemberBytes + key.Length);
            members[key.ToArray()] = value;
        }

        return members;
    }

    /// <summary>Returns the number of containers around the innermost value.</summary>
    private int DepthOf(Json json)
    {
        context.Spend(json.Members.Length * (long)MemberBytes);
        var depth = 0;
        foreach (var (_, value) in json.Members)
            depth = Math.Max(depth, 1 + DepthOf(value));
        return depth;
    }

    /// <returns>The position of the member that a leg names; -1 if none.</returns>
    private int IndexOf(Json json, JsonPathLeg leg)
    {
        if (json.Type != (leg.Key is null ? JsonType.Array : JsonType.Object))
            return -1;
        var members = json.Members;
        context.Spend(members.Length);
        if (leg.Key is not null)
            return Array.FindIndex(members, member => member.Key.Span.SequenceEqual(leg.Key));
        var index = leg.Index < 0 ? members.Length + leg.Index : leg.Index;
        return index >= 0 && index < members.Length ? (int)index : -1;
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
        var (key, old) = json.Members[index];
        var changed = Change(old, legs[1..], change);
        if (changed == old)
            return json;
        var members = json.Members.ToList();
        members[index] = (key, changed);
        return Rebuild(json, members);
    }

    private Json Rebuild(Json container, List<(ReadOnlyMemory<byte> Key, Json Value)> members)
    {
        var values = members.ConvertAll(member => member.Value);
        if (container.Type == JsonType.Array)
            return ArrayOf(values);
        context.Spend(SizeOf(values) + members.Sum(member => (long)member.Key.Length));
        return Json.OfMembers(values, members.ConvertAll(member => member.Key.ToArray()));
    }

    private Json MergeObjects(Json first, Json second)
    {
        var members = MembersOf(first);
        foreach (var (key, value) in MembersOf(second))
            members[key] = members.TryGetValue(key, out var old) ? Merge([old, value]) : value;
        return ObjectOf(members);
    }
}
