using System.Text;
using TiKvActors.Coprocessor.Patterns;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Tests;

/// <summary>Tests the syntax and the matches of regular expressions. The results are those of Go 1.23.</summary>
public sealed class PatternTests
{
    /// <param name="expected">The text with each match in angle brackets.</param>
    [Theory]
    [InlineData("a|ab|abc", "<a>bc")]
    [InlineData("abc|b", "<abc> a<b>d")]
    [InlineData("a+?", "<a><a>")]
    [InlineData("(?U)a+ b+?", "<aa bb>")]
    [InlineData("a{2,3}", "<aaa><aa> a")]
    [InlineData("a{2,}?", "<aa><aa>a")]
    [InlineData("(ab){2}c{0}", "<abab>c")]
    [InlineData("a{,2}|b{02}|{", "<a{,2}> <b{02}> <{>")]
    [InlineData("x*", "<>a<xx>😀<>")]
    [InlineData("(|a)*", "<>a<>")]
    [InlineData("(a*|b)*", "<ab>")]
    [InlineData("^a|a$", "<a>a\na\n")]
    [InlineData("(?m)^a|b$", "<a>a<b>\n<a>b\r\n")]
    [InlineData(@"(?m)\Aa|a\z", "<a>\na\n<a>")]
    [InlineData(@"\bx\b", "ä<x>ä _x <x>")]
    [InlineData(@"\B", "a<>b <>ä<>")]
    [InlineData(".", "<😀>\n<\r>")]
    [InlineData("[^a]", "a<😀><\n>")]
    [InlineData("[😀-😂]+", "<😁😂>😃")]
    [InlineData(@"\d+|\w+", "٣ä<12><a_1>")]
    [InlineData(@"\s", "< ><\t>\v\u00A0")]
    [InlineData("[[:space:]]", "< ><\v>\u00A0")]
    [InlineData("[[:^alpha:][:upper:]]+", "a<B1ä>")]
    [InlineData(@"[]a-]+|[\d-z]+", "<]-a>b<1z>")]
    [InlineData("[[:a]+", "<[:a>]")]
    [InlineData(@"\x41\x{1F600}\101\0\t\_", "<A😀A\0\t_>")]
    [InlineData(@"\Q.*\E+|\Q(", "<.**>a<(>")]
    [InlineData("a(?i)b|c", "<aB> AB <C>")]
    [InlineData("((?i)a)b(?i:c)(?i-i)d", "<AbCd> ABCd AbCD")]
    [InlineData("(?i)k|ß|σ|i", "<K><\u212A><ẞ>ss<Σ><ς><I>ıİ")]
    [InlineData("(?i)[^s]", "sSſ<t>")]
    [InlineData(@"(?i)\W", "\u212A<ä>")]
    [InlineData(@"\p{Lu}\pL\PL\p{^N}", "<Ää1𐐀>")]
    [InlineData(@"(?i)\p{Lu}", "<ä>1")]
    [InlineData(@"\p{Han}+|[\p{Greek}\p{Cyrillic}]+", "<漢𠀀>か<αж>")]
    public void Pattern_finds_its_matches(string pattern, string expected)
    {
        var text = Encoding.UTF8.GetBytes(expected.Replace("<", "").Replace(">", ""));
        var marked = text.ToList();
        foreach (var match in Compile(pattern).FindAll(text).Reverse())
        {
            marked.Insert(match.End.Value, (byte)'>');
            marked.Insert(match.Start.Value, (byte)'<');
        }

        Assert.Equal(expected, Encoding.UTF8.GetString([.. marked]));
    }

    [Theory]
    [InlineData("(a|b)*", "ab", "b")]
    [InlineData("(?:(a)|b)*", "ab", "a")]
    [InlineData("(a*)+", "aa", "aa")]
    [InlineData("(a*?)a", "aa", "")]
    [InlineData("(?<name>a+)ab|(c)", "aaab", "aa")]
    [InlineData("(a)c|ab", "ab", null)]
    public void Group_has_its_last_text_on_the_preferred_path(string pattern, string text, string? expected)
    {
        var matcher = Compile(pattern);
        Assert.True(matcher.IsMatch(Encoding.UTF8.GetBytes(text)));
        Assert.Equal(expected, matcher.FindGroup(1) is { } group ? text[group] : null);
    }

    [Theory]
    [InlineData(@"( ) [a [] [b-a] [a-\d] [[:letter:]] [\b]")]
    [InlineData("* a|+ (?i)? a** a++ a{1}{2} a{2,1} a{1001} a{99999999999} (a{40}){26}")]
    [InlineData(@"\ \1 \8 \e \Z \C \ä \x4 \xg0 \x{} \x{110000} \x{FFFFFFFFF} \p \p{L")]
    [InlineData("(?=a) (?!a) (?<=a) (?>a) (?#a) (?x) (?i-) (?i (?P<>a) (?P<a-b>c) (?P=a)")]
    public void Invalid_pattern_fails_the_statement(string patterns) =>
        Assert.All(patterns.Split(' '), pattern =>
            Assert.Equal(SqlErrorCode.Regexp, Assert.Throws<SqlException>(() => Compile(pattern)).Code)
        );

    [Fact]
    public void Script_that_is_not_implemented_is_refused_by_name() =>
        Assert.Contains(@"\p{Ogham}", Assert.Throws<UnsupportedRequestException>(() => Compile(@"\p{Ogham}")).Message);

    /// <summary>
    /// If this fails after an upgrade of .NET, <see cref="UnicodeClasses"/> must list the new characters.
    /// </summary>
    [Theory]
    [InlineData("L", 136104)]
    [InlineData("Mn", 1985)]
    [InlineData("M", 2450)]
    [InlineData("N", 1831)]
    [InlineData("P", 842)]
    [InlineData("S", 7770)]
    [InlineData("Z", 19)]
    [InlineData("C", 139751)]
    public void Category_has_the_size_that_it_has_in_Unicode_15(string name, int size) =>
        Assert.Equal(size, UnicodeClasses.Of(name).Ranges.ToArray().Sum(range => range.Last - range.First + 1));

    private static PatternMatcher Compile(string pattern)
    {
        var context = new EvalContext(new DAGRequest());
        var program = new PatternProgram(Encoding.UTF8.GetBytes(pattern), PatternFlags.None, groups: 2, context);
        return new PatternMatcher(program, context);
    }
}
