using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>The functions that build or change JSON values. As a member, SQL's NULL becomes JSON's null.</summary>
internal sealed class JsonModifyFunctions(FunctionCall call)
{
    private readonly JsonEditor _editor = new(call.EvalContext);

    private delegate Json Edit(JsonEditor editor, Json document, JsonPath path, Json value);

    public static void AddTo(FunctionRegistry table)
    {
        table.Add("JsonArraySig", call => new JsonModifyFunctions(call).BuildArray());
        table.Add("JsonObjectSig", call => new JsonModifyFunctions(call).BuildObject());
        table.Add("JsonRemoveSig", call => new JsonModifyFunctions(call).Remove());
        table.Add("JsonMergeSig", call => new JsonModifyFunctions(call).Merge());
        table.Add("JsonMergePatchSig", call => new JsonModifyFunctions(call).MergePatch());
        Add("JsonSetSig", (editor, document, path, value) => editor.Set(document, path, value));
        Add("JsonInsertSig", (editor, document, path, value) => editor.Insert(document, path, value));
        Add("JsonReplaceSig", (editor, document, path, value) => editor.Replace(document, path, value));
        Add("JsonArrayAppendSig", (editor, document, path, value) => editor.Append(document, path, value));

        void Add(string signature, Edit edit) =>
            table.Add(signature, call => new JsonModifyFunctions(call).Modify(edit));
    }

    private static Json MemberOf(Datum value) => value.IsNull ? Json.Null : value.Json;

    private Evaluator BuildArray()
    {
        var elements = call.Rest(0, DatumKind.Json);
        return row =>
            _editor.CheckDepth(
                Json.OfArray(Array.ConvertAll(elements, element => MemberOf(element(row))), call.EvalContext)
            );
    }

    private Evaluator BuildObject()
    {
        var pairs = new List<(Evaluator Key, Evaluator Value)>();
        for (var i = 0; i < call.Arguments.Length; i += 2)
            pairs.Add((call.Argument(i, DatumKind.String), call.Argument(i + 1, DatumKind.Json)));
        return row =>
        {
            var members = new SortedDictionary<byte[], Json>(Json.KeyOrder);
            foreach (var pair in pairs)
            {
                var key = pair.Key(row);
                if (key.IsNull)
                    throw new SqlException(
                        SqlErrorCode.JsonKeyIsNull,
                        "JSON documents may not contain NULL member names."
                    );
                members[JsonEditor.CopyKey(key.Bytes, call.EvalContext)] = MemberOf(pair.Value(row));
            }

            return _editor.CheckDepth(Json.OfObject(members, call.EvalContext));
        };
    }

    /// <summary>Takes a document, and pairs of a path and a value.</summary>
    private Evaluator Modify(Edit edit)
    {
        var document = call.Argument(0, DatumKind.Json);
        var paths = Paths(step: 2);
        var values = new List<Evaluator>();
        for (var i = 1; i < call.Arguments.Length; i += 2)
            values.Add(call.Argument(i + 1, DatumKind.Json));
        return row =>
        {
            var original = document(row);
            if (original.IsNull || paths(row) is not { } targets)
                return Datum.Null;
            var mark = call.EvalContext.Budget.Bytes;
            var result = original.Json;
            foreach (var (path, value) in targets.Zip(values))
                result = _editor.ReleaseSince(mark, edit(_editor, result, path, MemberOf(value(row))));
            return _editor.CheckDepth(result);
        };
    }

    private Evaluator Remove()
    {
        var document = call.Argument(0, DatumKind.Json);
        var paths = Paths(step: 1);
        return row =>
        {
            var original = document(row);
            if (original.IsNull || paths(row) is not { } targets)
                return Datum.Null;
            var mark = call.EvalContext.Budget.Bytes;
            return targets.Aggregate(original.Json, (json, path) =>
                _editor.ReleaseSince(mark, _editor.Remove(json, path))
            );
        };
    }

    /// <summary>
    /// Returns a function that parses the paths after the document. It returns null if a path is NULL.
    /// </summary>
    /// <param name="step">The distance from one path to the next.</param>
    private Func<Datum[], List<JsonPath>?> Paths(int step)
    {
        var arguments = new List<(Evaluator Text, Func<Datum, JsonPath> Parse)>();
        for (var i = 1; i < call.Arguments.Length; i += step)
            arguments.Add((call.Argument(i, DatumKind.String), JsonFunctions.PathAt(call, i)));
        return row =>
        {
            var paths = new List<JsonPath>();
            foreach (var argument in arguments)
            {
                var text = argument.Text(row);
                if (text.IsNull)
                    return null;
                paths.Add(argument.Parse(text));
            }

            return paths;
        };
    }

    private Evaluator Merge()
    {
        var arguments = call.Rest(0, DatumKind.Json);
        return row =>
        {
            var documents = Array.ConvertAll(arguments, argument => argument(row));
            if (documents.Any(document => document.IsNull))
                return Datum.Null;
            // TiDB and MySQL warn. TiKV doesn't.
            call.EvalContext.Warn(
                SqlErrorCode.Deprecated,
                "JSON_MERGE is deprecated and will be removed in a future release."
            );
            return _editor.Merge(documents.Select(document => document.Json));
        };
    }

    private Evaluator MergePatch()
    {
        var first = call.Argument(0, DatumKind.Json);
        var patches = call.Rest(1, DatumKind.Json);
        return row =>
        {
            var mark = call.EvalContext.Budget.Bytes;
            var result = first(row);
            foreach (var argument in patches)
            {
                // A patch that is no object replaces the result, even an unknown one.
                var patch = argument(row);
                if (patch.IsNull || patch.Json.Type != JsonType.Object)
                    result = patch;
                else if (!result.IsNull)
                    result = _editor.ReleaseSince(mark, _editor.Patch(result.Json, patch.Json));
            }

            return result;
        };
    }
}
