using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>The functions that look into JSON values.</summary>
internal static class JsonFunctions
{
    public static void AddTo(Functions table)
    {
        table.Add("JsonExtractSig", Extract);
        table.Add("JsonUnquoteSig", Kind.String, text => JsonText.Unquote(text.Memory));
        table.Add("JsonTypeSig", Kind.Json, value => value.Json.Category.Name);
        table.Add("JsonValidJsonSig", Kind.Json, _ => true);
        table.Add("JsonValidStringSig", Kind.String, text => JsonText.IsValid(text.Memory));
        table.Add("JsonValidOthersSig", call => call.Map(call[0].Type.Kind, _ => false));
        table.Add("JsonMemberOfSig", Kind.Json, (item, list) =>
            list.Json.Type == JsonType.Array
                ? list.Json.Members.Any(member => member.Value.CompareTo(item.Json) == 0)
                : list.Json.CompareTo(item.Json) == 0
        );
        table.Add("JsonLengthSig", Length);
        table.Add("JsonContainsSig", Contains);
    }

    public static Func<Datum, JsonPath> PathAt(Call call, int index) =>
        call.Parser(index, text => new JsonPath(text.ToString()));

    private static Evaluator Extract(Call call)
    {
        var document = call.Argument(0, Kind.Json);
        var texts = call.Rest(1, Kind.String);
        var parsers = texts.Select((_, i) => PathAt(call, i + 1)).ToList();
        return row =>
        {
            var value = document(row);
            var paths = Array.ConvertAll(texts, text => text(row));
            if (value.IsNull || paths.Any(path => path.IsNull))
                return Datum.Null;
            return Extract(value.Json, [.. paths.Zip(parsers, (path, parse) => parse(path))], call.Session);
        };
    }

    private static Json? Extract(Json document, JsonPath[] paths, Session session)
    {
        var found = paths.SelectMany(path => path.Find(document, session)).ToList();
        if (found.Count == 0 || (found.Count == 1 && paths is [{ HasWildcard: false }]))
            return found.FirstOrDefault();
        session.Spend(found.Sum(value => (long)value.Data.Length));
        return Json.OfMembers(found);
    }

    private static Json? ExtractOne(Datum document, JsonPath path, Session session) =>
        path.HasWildcard ? throw JsonPath.WildcardIsNotAllowed() : Extract(document.Json, [path], session);

    private static Evaluator Length(Call call)
    {
        if (call.Arguments.Length == 1)
            return call.Map(Kind.Json, document => LengthOf(document.Json));
        var parse = PathAt(call, 1);
        // Only TiDB refuses wildcards here. MySQL counts the matches. TiKV does so for a range, and returns NULL for an
        // asterisk.
        return call.Map(Kind.Json, Kind.String, (document, path) =>
            LengthOf(Extract(document.Json, [parse(path)], call.Session))
        );

        static Datum LengthOf(Json? json)
        {
            if (json is null)
                return Datum.Null;
            if (json.IsContainer)
                return json.Members.Length;
            return 1;
        }
    }

    private static Evaluator Contains(Call call)
    {
        if (call.Arguments.Length == 2)
            return call.Map(Kind.Json, Kind.Json, (document, part) => Contains(document.Json, part.Json, call.Session));
        var parse = PathAt(call, 2);
        return call.Map(Kind.Json, Kind.Json, Kind.String, (document, part, path) =>
            ExtractOne(document, parse(path), call.Session) is { } whole
                ? Contains(whole, part.Json, call.Session)
                : Datum.Null
        );
    }

    private static bool Contains(Json whole, Json part, Session session)
    {
        session.Spend(whole.Members.Length * (whole.Type == JsonType.Object ? (long)part.Members.Length : 1));
        return (whole.Type, part.Type) switch
        {
            (JsonType.Object, JsonType.Object) => part.Members.All(m =>
                whole.Find(m.Key) is { } own && Contains(own, m.Value, session)
            ),
            (JsonType.Array, JsonType.Array) => part.Members.All(m => Contains(whole, m.Value, session)),
            (JsonType.Array, _) => whole.Members.Any(m => Contains(m.Value, part, session)),
            _ => whole.CompareTo(part) == 0,
        };
    }
}
