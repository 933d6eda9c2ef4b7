using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using static TiKvActors.Coprocessor.Tipb.ScalarFuncSig;

namespace TiKvActors.Coprocessor.Tests;

/// <summary>
/// Tests the functions that build JSON. An argument that begins with <c>$</c> is a path, and one that begins with
/// <c>.</c> is a key. Apostrophes represent quotation marks.
/// </summary>
public sealed class JsonBuilderTests
{
    private const string Document = "{'b': [1, {'c': true}], 'd': 'x'}";

    [Theory]
    [InlineData(JsonArraySig, "[]")]
    [InlineData(JsonArraySig, "[1, null, [false], 'a']", "1", null, "[false]", "'a'")]
    [InlineData(JsonObjectSig, "{}")]
    [InlineData(JsonObjectSig, "{'': 4, 'aa': null, 'b': 3}", ".b", "1", ".aa", null, ".b", "3", ".", "4")]
    [InlineData(JsonObjectSig, "error 3158", null, "1")]
    internal void Container_is_built(ScalarFuncSig function, string expected, params string?[] arguments) =>
        Assert.Equal(expected, Outcome(function, arguments));

    [Theory]
    [InlineData(JsonSetSig, "$", "9")]
    [InlineData(JsonSetSig, "$.b[1].c", "{'b': [1, {'c': 9}], 'd': 'x'}")]
    [InlineData(JsonSetSig, "$.b[last]", "{'b': [1, 9], 'd': 'x'}")]
    [InlineData(JsonSetSig, "$.b[7]", "{'b': [1, {'c': true}, 9], 'd': 'x'}")]
    [InlineData(JsonSetSig, "$.c", "{'b': [1, {'c': true}], 'c': 9, 'd': 'x'}")]
    [InlineData(JsonSetSig, "$[0].d[0][0]", "{'b': [1, {'c': true}], 'd': 9}")]
    [InlineData(JsonSetSig, "$.d[1]", "{'b': [1, {'c': true}], 'd': ['x', 9]}")]
    [InlineData(JsonSetSig, "$.d[last]", "{'b': [1, {'c': true}], 'd': ['x', 9]}")]
    [InlineData(JsonSetSig, "$.e.f", Document)]
    [InlineData(JsonSetSig, "$.b.f", Document)]
    [InlineData(JsonSetSig, "$.*", "error 3149")]
    [InlineData(JsonSetSig, "$.b[0 to 0]", "error 3149")]
    [InlineData(JsonSetSig, "$.", "error 3143")]
    [InlineData(JsonSetSig, null, "NULL")]
    [InlineData(JsonInsertSig, "$", Document)]
    [InlineData(JsonInsertSig, "$.d", Document)]
    [InlineData(JsonInsertSig, "$.d[0]", Document)]
    [InlineData(JsonInsertSig, "$.a", "{'a': 9, 'b': [1, {'c': true}], 'd': 'x'}")]
    [InlineData(JsonReplaceSig, "$.a", Document)]
    [InlineData(JsonReplaceSig, "$.b[2]", Document)]
    [InlineData(JsonReplaceSig, "$.b[last - 1]", "{'b': [9, {'c': true}], 'd': 'x'}")]
    [InlineData(JsonArrayAppendSig, "$.a", Document)]
    [InlineData(JsonArrayAppendSig, "$.b", "{'b': [1, {'c': true}, 9], 'd': 'x'}")]
    [InlineData(JsonArrayAppendSig, "$.b[1]", "{'b': [1, [{'c': true}, 9]], 'd': 'x'}")]
    [InlineData(JsonArrayAppendSig, "$**.c", "error 3149")]
    internal void Value_is_written_at_a_path(ScalarFuncSig function, string? path, string expected) =>
        Assert.Equal(expected, Outcome(function, Document, path, "9"));

    [Theory]
    [InlineData(JsonSetSig, "{'a': [null]}", "{}", "$.a", "[]", "$.a[0]", null)]
    [InlineData(JsonSetSig, "NULL", null, "$.a", "1")]
    [InlineData(JsonArrayAppendSig, "[1, 2, 3]", "[1]", "$", "[2, 3]")]
    [InlineData(JsonRemoveSig, "[2]", "[1, 2, 3]", "$[0]", "$[1]")]
    [InlineData(JsonRemoveSig, "{'b': [1, {}]}", Document, "$.d", "$.b[last].c")]
    [InlineData(JsonRemoveSig, Document, Document, "$.a", "$.d[0]", "$.b[2]", "$.b[last - 2]")]
    [InlineData(JsonRemoveSig, "error 3153", Document, "$")]
    [InlineData(JsonRemoveSig, "error 3149", Document, "$[*]")]
    [InlineData(JsonRemoveSig, "NULL", Document, "$.d", null)]
    internal void Paths_are_applied_in_turn(ScalarFuncSig function, string expected, params string?[] arguments) =>
        Assert.Equal(expected, Outcome(function, arguments));

    [Theory]
    [InlineData(JsonMergeSig, "[1, 2, [3], null], warning 1681", "1", "[2, [3]]", "null")]
    [InlineData(
        JsonMergeSig,
        "{'a': {'b': [1, 2]}, 'c': 3}, warning 1681",
        "{'a': {'b': 1}}",
        "{'a': {'b': 2}, 'c': 3}"
    )]
    [InlineData(JsonMergeSig, "[1, {'a': 2, 'b': 3}], warning 1681", "1", "{'a': 2}", "{'b': 3}")]
    [InlineData(JsonMergeSig, "NULL", "1", null)]
    [InlineData(JsonMergePatchSig, "{'b': {'e': 5}}", Document, "{'b': {'c': null, 'e': 5}, 'd': null}")]
    [InlineData(JsonMergePatchSig, "{'a': {'b': 1, 'c': [null]}}", "{'a': {'b': 1}}", "{'a': {'c': [null]}}")]
    [InlineData(JsonMergePatchSig, "NULL", "{}", null, "{}")]
    [InlineData(JsonMergePatchSig, "{'a': 1}", null, "7", "{'a': 1}")]
    internal void Documents_are_merged(ScalarFuncSig function, string expected, params string?[] arguments) =>
        Assert.Equal(expected, Outcome(function, arguments));

    [Theory]
    [InlineData(JsonValidOthersSig, "bigint:1", "0")]
    [InlineData(JsonValidOthersSig, "date:2024-02-29", "0")]
    [InlineData(JsonValidOthersSig, "double", "NULL")]
    internal void Value_that_is_no_text_is_not_valid_json(ScalarFuncSig function, string argument, string expected) =>
        Assert.Equal(expected, new SqlCall(function, "bigint", argument).Outcome());

    [Fact]
    public void Result_may_not_be_nested_too_deeply()
    {
        Assert.Equal(Nested(Json.MaxDepth), Outcome(JsonArraySig, Nested(Json.MaxDepth - 1)));
        Assert.Equal("error 3157", Outcome(JsonArraySig, Nested(Json.MaxDepth)));
        Assert.Equal("error 3157", Outcome(JsonObjectSig, ".a", Nested(Json.MaxDepth)));
        Assert.Equal("error 3157", Outcome(JsonSetSig, "[]", "$[0]", Nested(Json.MaxDepth)));

        static string Nested(int depth) => $"{new string('[', depth)}1{new string(']', depth)}";
    }

    [Fact]
    public void Key_may_not_be_too_long() =>
        Assert.Equal("error 8129", Outcome(JsonObjectSig, "." + new string('k', ushort.MaxValue + 1), "1"));

    [Fact]
    public void Large_document_takes_a_hundred_changes_but_not_a_thousand()
    {
        var changes = Enumerable.Repeat<string[]>(["$[1]", "2"], 1000).SelectMany(change => change);
        string[] arguments = [$"['{new string('a', 1 << 20)}', 1]", .. changes];
        Assert.EndsWith("2]", Outcome(JsonSetSig, arguments[..201]));
        Assert.Throws<UnsupportedRequestException>(() => Outcome(JsonSetSig, arguments));
    }

    private static string Outcome(ScalarFuncSig function, params string?[] arguments)
    {
        var typed = Array.ConvertAll(arguments, argument => argument switch
            {
                null => "null",
                ['$', ..] => $"varchar:{argument}",
                ['.', .. var key] => $"varchar:{key}",
                _ => $"json:{argument.Replace('\'', '"')}",
            });
        return new SqlCall(function, "json", typed).Outcome().Replace('"', '\'');
    }
}
