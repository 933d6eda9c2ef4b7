using TiKvActors.Coprocessor.Jobs;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using static TiKvActors.Coprocessor.Tests.Costs.Plans;
using static TiKvActors.Coprocessor.Tests.Costs.ValueShape;

namespace TiKvActors.Coprocessor.Tests.Costs;

/// <summary>Tests that the budget admits what TiDB answers, and that algorithms for large values are exact.</summary>
public sealed class LargeValueTests
{
    private const int LargestRowBytes = 6_000_000;

    private static readonly Expr _document = Column(0, DatumKind.Json);

    [Fact]
    public void Large_document_contains_itself()
    {
        string[] documents = [ArrayOf(20_001, i => $"{i}"), ArrayOf(20_001, i => $"{{\"id\":{i}}}"), ObjectOf(20_001)];

        Assert.All(documents, document => Assert.True(Contains(document, document)));
    }

    [Theory]
    [InlineData("""{"id":#}""", """{"id":#}""")]
    [InlineData("""{"a":1,"id":#,"x":"y"}""", """{"a":1,"id":#}""")]
    [InlineData("""{"a":{"b":["#",0]}}""", """{"a":{"b":"#"}}""")]
    [InlineData("""{"#":{}}""", """{"#":{}}""")]
    [InlineData("100000000000000#", "[100000000000000#]")]
    public void Large_array_contains_parts_of_its_elements_in_any_order(string element, string part)
    {
        var ids = Many(8200, i => $"{10_000 + i}");
        var whole = Fill(element);

        Array.Reverse(ids);
        Assert.True(Contains(whole, Fill(part)));
        new Random(1).Shuffle(ids);
        Assert.True(Contains(whole, Fill(part)));
        ids[^1] = "99999";
        Assert.False(Contains(whole, Fill(part)));

        string Fill(string pattern) => ArrayOf(ids.Length, i => pattern.Replace("#", ids[i]));
    }

    [Fact]
    public void Inner_array_can_be_searched_for_many_objects()
    {
        var whole = $"[{{\"a\":{ArrayOf(8000, i => $"{i}")}}}]";

        Assert.True(Contains(whole, ArrayOf(8000, i => $"{{\"a\":{i}}}")));
    }

    [Fact]
    public void Object_of_many_short_members_is_parsed()
    {
        var members = Many(270_000, i => $"\"{i:D7}\":{i}");
        var parsed = Call(ScalarFuncSig.CastStringAsJson, DatumKind.Json, Column(0));

        Assert.Equal(
            members.Length,
            Evaluate(ScalarFuncSig.JsonLengthSig, [parsed], $"{{{string.Join(',', members)}}}")
        );
    }

    [Fact]
    public void Stream_aggregation_counts_the_buffer_of_an_earlier_large_key()
    {
        var groups = new Executor
        {
            Tp = ExecType.TypeStreamAgg,
            Aggregation = new() { GroupBy = { Column(0) } },
        };
        var plan = Scan(
            [
                [new byte[LargestRowBytes]],
                ["small"],
            ],
            groups
        );
        var handler = CoprocessorHandler.Create(
            CoprocessorHandler.DagType,
            plan.Data,
            seed: 1,
            RecordedRequest.Now,
            nonce: 1,
            new RowBudget()
        );

        foreach (var (key, value) in plan.Pairs)
            handler.Add(key, value);

        Assert.InRange(handler.MemoryBytes, LargestRowBytes, 3 * LargestRowBytes);
    }

    [Fact]
    public void Containment_is_the_same_for_few_and_for_many_elements()
    {
        string[] values =
        [
            .. """0 1e-20 2e-20 1 1.0 9007199254740992 9007199254740993 9007199254740992.0 "1" null true""".Split(' '),
            .. """[] [[1,null]] {} {"a":1} {"a":[1,2],"b":1}""".Split(' '),
            .. """-0.0 0.9999999999999999 {"a":[]} {"a":{}} {"a":[{"b":1.0}]} {"a":{"b":1}}""".Split(' '),
        ];
        var random = new Random(1);
        for (var round = 0; round < 2000; round++)
        {
            var whole = $"[{string.Join(',', random.GetItems(values, 8))},\"{new string('x', 300)}\"]";
            var part = string.Join(',', random.GetItems(values, 2));
            Assert.Equal(Contains(whole, $"[{part}]"), Contains(whole, ArrayOf(20, _ => part)));
        }
    }

    [Fact]
    public void Replace_finds_the_same_long_patterns_as_a_plain_search()
    {
        var random = new Random(1);
        for (var round = 0; round < 200; round++)
        {
            var text = random.GetString(new string('a', 40) + "b", 2000);
            var pattern = text.Substring(random.Next(1000), random.Next(60, 100));
            var call = new SqlCall(
                ScalarFuncSig.Replace,
                "varchar",
                $"varchar:{text}",
                $"varchar:{pattern}",
                "varchar:x"
            );
            Assert.Equal(text.Replace(pattern, "x"), call.Outcome());
        }
    }

    [Fact]
    public void Nested_calls_on_the_largest_row_release_their_memory()
    {
        var text = Column(0);
        for (var i = 0; i < 20; i++)
            text = Call(ScalarFuncSig.Replace, DatumKind.String, text, Constant("x"), Constant("y"));

        Assert.Equal(LargestRowBytes, Evaluate(ScalarFuncSig.Length, [text], new byte[LargestRowBytes]));
    }

    [Fact]
    public void Largest_document_can_be_searched_and_changed_several_times()
    {
        const int Count = LargestRowBytes / 13;
        var numbers = Json.OfArray(Enumerable.Repeat(Json.Of(1.0), Count), new EvalContext(new()));
        var changed = Call(ScalarFuncSig.JsonRemoveSig, DatumKind.Json, [_document, .. Many(4, _ => Constant("$[0]"))]);

        Assert.Equal(Count - 4, Evaluate(ScalarFuncSig.JsonLengthSig, [changed, Constant("$[*]")], numbers));
    }

    [Fact]
    public void List_of_a_hundred_thousand_strings_is_compiled()
    {
        var list = Many(100_000, i => Constant($"{i:D36}"));

        Assert.Equal(1, Evaluate(ScalarFuncSig.InString, [Column(0), .. list], $"{7:D36}"));
    }

    [Fact]
    public void Path_of_millions_of_steps_is_refused_before_it_is_parsed()
    {
        var extract = Call(ScalarFuncSig.JsonExtractSig, DatumKind.Json, _document, Column(1));
        var plan = Scan(
            [
                [Json.Null, "$" + Repeat(".a", 14_000_000)],
            ],
            Project(extract)
        );

        var cost = Cost.Of(() => Assert.Contains("64 MiB", plan.Run().Failure?.Message));

        Assert.InRange(cost.AllocatedBytes, 0, 4 << 20);
    }

    private static bool Contains(string whole, string part) =>
        Evaluate(ScalarFuncSig.JsonContainsSig, [_document, Column(1, DatumKind.Json)], JsonOf(whole), JsonOf(part))
        == 1;

    private static long Evaluate(ScalarFuncSig function, Expr[] arguments, params Datum[] row)
    {
        var plan = Scan([row], Project(Call(function, DatumKind.Int, arguments)));
        var outcome = plan.With(request => request.OutputOffsets.Add(0)).Run();
        Assert.Null(outcome.Failure);
        var datum = SelectResponse.Parser.ParseFrom(outcome.Result).Chunks[0].RowsData;
        return new ByteReader(datum.Memory[1..]).ReadSortable();
    }
}
