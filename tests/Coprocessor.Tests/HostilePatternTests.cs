using Google.Protobuf;
using TiKvActors.Coprocessor.Expressions;
using TiKvActors.Coprocessor.Patterns;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Tests;

/// <summary>Tests that no regular expression can stall a store or exhaust its memory.</summary>
public sealed class HostilePatternTests
{
    private const string TooMuchWork = "too much memory or time";

    [Theory]
    [InlineData("(a+)+b")]
    [InlineData("(a|aa)*b")]
    [InlineData("(.*)*(.*)*(.*)*b")]
    [InlineData("(a?){50}a{50}b")]
    public void Pattern_that_makes_other_engines_backtrack_is_answered(string pattern) =>
        Assert.Equal("0", Like(Repeat("a", 50_000), pattern));

    [Fact]
    public void Ordinary_pattern_is_answered_for_the_largest_row()
    {
        var text = Repeat("some  words ", 500_000);
        Assert.Equal("0", Like(text, @"\w+@\w+"));
        Assert.Equal(Repeat("some words ", 500_000), Replace(text, @"\s+", " "));
    }

    [Fact]
    public void Many_states_on_a_long_text_are_refused() =>
        AssertRefused(TooMuchWork, () => Like(Repeat("a", 1 << 20), "(a?){1000}b"));

    [Fact]
    public void Matches_that_each_read_the_whole_text_are_refused() =>
        AssertRefused(TooMuchWork, () => Replace(Repeat("a", 100_000), "a*b|a", ""));

    [Theory]
    [InlineData(".", "x")]
    [InlineData(".+", @"\0")]
    public void Replacement_that_multiplies_the_text_is_refused(string pattern, string part) =>
        AssertRefused(TooMuchWork, () => Replace(Repeat("a", 100_000), pattern, Repeat(part, 10_000)));

    [Theory]
    [InlineData("a{1000}", 100, "too large")]
    [InlineData("a", 1 << 20, TooMuchWork)]
    [InlineData(@"[\pL\PL]", 10_000, TooMuchWork)]
    [InlineData(@"(?i)[A-\x{10FFFF}]", 10_000, TooMuchWork)]
    [InlineData("(?:(?:)(?:)(?:)(?:)){1000}", 5000, TooMuchWork)]
    [InlineData("(", 100_000, "levels deep")]
    [InlineData("(?:a|(b", 10_000, "levels deep")]
    public void Pattern_that_is_costly_to_compile_is_refused(string part, int count, string message) =>
        AssertRefused(message, () => Like("a", Repeat(part, count)));

    [Fact]
    public void Repetitions_that_nest_without_parentheses_are_refused() =>
        AssertRefused("levels deep", () => Like("a", "a" + Repeat("*(?i)", 10_000)));

    [Fact]
    public void Deepest_pattern_fits_into_a_quarter_of_a_small_stack()
    {
        var pattern = Repeat("(", PatternParser.MaxHeight) + "a" + Repeat(")", PatternParser.MaxHeight);
        var loops = "a" + Repeat("*(?i)+(?i)", PatternParser.MaxHeight / 2);
        string[] results = [];
        var thread = new Thread(() => results = [Like("a", pattern), Like("a", loops)], maxStackSize: 256 << 10);
        thread.Start();
        thread.Join();

        Assert.Equal(["1", "1"], results);
    }

    [Fact]
    public void Pattern_is_compiled_only_when_it_changes_and_only_the_last_one_is_kept()
    {
        var context = new EvalContext(new DAGRequest());
        var text = new SqlType(ColumnType.VarChar);
        Expression[] arguments = [new(text, _ => "b"), new(text, row => row[0])];
        var call = new FunctionCall(new SqlType(ColumnType.BigInt), arguments, context, ByteString.Empty);
        var like = FunctionRegistry.Find(ScalarFuncSig.RegexpLikeSig)(call);
        var large = Repeat("a{1000}", 20);

        Assert.Equal(0, like([large]).Bits);
        Assert.True(context.Budget.IsRowCostly);
        Assert.InRange(context.Budget.KeptBytes, 1 << 20, 4 << 20);

        context.Budget.BeginRow(0);
        Assert.Equal(0, like([large]).Bits);
        Assert.False(context.Budget.IsRowCostly);

        Assert.Equal(1, like(["b"]).Bits);
        Assert.InRange(context.Budget.KeptBytes, 1, 1000);
    }

    private static string Repeat(string part, int count) => string.Concat(Enumerable.Repeat(part, count));

    private static string Like(string text, string pattern) =>
        new SqlCall(ScalarFuncSig.RegexpLikeSig, "bigint", $"varchar:{text}", $"varchar:{pattern}").Outcome();

    private static string Replace(string text, string pattern, string replacement)
    {
        string[] arguments = [$"varchar:{text}", $"varchar:{pattern}", $"varchar:{replacement}"];
        return new SqlCall(ScalarFuncSig.RegexpReplaceSig, "varchar", arguments).Outcome();
    }

    private static void AssertRefused(string message, Func<string> evaluate) =>
        Assert.Contains(message, Assert.Throws<UnsupportedRequestException>(evaluate).Message);
}
