using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>The functions that look into JSON values.</summary>
internal static class JsonFunctions
{
    public static void AddTo(FunctionRegistry table)
    {
        table.Add("JsonExtractSig", Extract);
        table.Add("JsonUnquoteSig", call =>
            call.Map(DatumKind.String, text => JsonText.Unquote(text.Memory, call.EvalContext))
        );
        table.Add("JsonTypeSig", DatumKind.Json, value => value.Json.Category.Name);
        table.Add("JsonValidJsonSig", DatumKind.Json, _ => true);
        table.Add("JsonValidStringSig", call =>
            call.Map(DatumKind.String, text => JsonText.IsValid(text.Memory, call.EvalContext))
        );
        table.Add("JsonValidOthersSig", call => call.Map(call[0].Type.Kind, _ => false));
        table.Add("JsonMemberOfSig", call =>
            call.Map(DatumKind.Json, DatumKind.Json, (item, list) =>
                list.Json.Type == JsonType.Array
                    ? list.Json.Values.Any(element => element.CompareTo(item.Json, call.EvalContext) == 0)
                    : list.Json.CompareTo(item.Json, call.EvalContext) == 0
            )
        );
        table.Add("JsonLengthSig", Length);
        table.Add("JsonContainsSig", Contains);
    }

    public static Func<Datum, JsonPath> PathAt(FunctionCall call, int index) =>
        call.Parser(index, text => new JsonPath(text, call.EvalContext));

    private static Evaluator Extract(FunctionCall call)
    {
        var document = call.Argument(0, DatumKind.Json);
        var texts = call.Rest(1, DatumKind.String);
        var parsers = texts.Select((_, i) => PathAt(call, i + 1)).ToList();
        return row =>
        {
            var value = document(row);
            var paths = Array.ConvertAll(texts, text => text(row));
            if (value.IsNull || paths.Any(path => path.IsNull))
                return Datum.Null;
            return Extract(value.Json, [.. paths.Zip(parsers, (path, parse) => parse(path))], call.EvalContext);
        };
    }

    private static Json? Extract(Json document, JsonPath[] paths, EvalContext context)
    {
        var found = paths.SelectMany(path => path.Find(document)).ToList();
        if (found.Count == 0 || (found.Count == 1 && paths is [{ HasWildcard: false }]))
            return found.FirstOrDefault();
        return Json.OfArray(found, context);
    }

    private static Json? ExtractOne(Datum document, JsonPath path, EvalContext context) =>
        path.HasWildcard ? throw JsonPath.WildcardIsNotAllowed() : Extract(document.Json, [path], context);

    private static Evaluator Length(FunctionCall call)
    {
        if (call.Arguments.Length == 1)
            return call.Map(DatumKind.Json, document => LengthOf(document.Json));
        var parse = PathAt(call, 1);
        // Only TiDB refuses wildcards here. MySQL counts the matches. TiKV does so for a range, and returns NULL for an
        // asterisk.
        return call.Map(DatumKind.Json, DatumKind.String, (document, path) =>
            LengthOf(Extract(document.Json, [parse(path)], call.EvalContext))
        );

        static Datum LengthOf(Json? json)
        {
            if (json is null)
                return Datum.Null;
            if (json.IsContainer)
                return json.Count;
            return 1;
        }
    }

    private static Evaluator Contains(FunctionCall call)
    {
        if (call.Arguments.Length == 2)
            return call.Map(DatumKind.Json, DatumKind.Json, (document, part) =>
                new JsonContainment(document.Json, part.Json, call.EvalContext).Evaluate()
            );
        var parse = PathAt(call, 2);
        return call.Map(DatumKind.Json, DatumKind.Json, DatumKind.String, (document, part, path) =>
            ExtractOne(document, parse(path), call.EvalContext) is { } whole
                ? new JsonContainment(whole, part.Json, call.EvalContext).Evaluate()
                : Datum.Null
        );
    }
}
