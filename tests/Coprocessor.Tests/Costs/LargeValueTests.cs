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

    [Fact]
    public void Containment_is_the_same_for_few_and_for_many_elements()
    {
        string[] values =
        [
            .. """0 1e-20 2e-20 1 1.0 9007199254740992 9007199254740993 9007199254740992.0 "1" null true""".Split(' '),
            .. """[] [[1,null]] {} {"a":1} {"a":[1,2],"b":1}""".Split(' '),
        ];
        var random = new Random(1);
        for (var round = 0; round < 500; round++)
        {
            var whole = $"[{string.Join(',', random.GetItems(values, 8))}]";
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
