using TiKvActors.Host.Terminal;
using TiKvActors.Node.Lifecycle;

namespace TiKvActors.Hosting.Tests;

public class HoconSyntaxTests
{
    [Theory]
    [InlineData("a { b = 1\nc = 2", "line 1: { is never closed")]
    [InlineData("a {\n  b = [1, 2\n}", "line 3: } is not expected here")]
    [InlineData("a = 1\n}", "line 2: } is not expected here")]
    [InlineData("a = \"x\nb = 2", "line 1: \" begins a string that never ends")]
    public void Unbalanced_brackets_are_reported_with_their_line(string text, string message) =>
        Assert.Equal(message, Assert.Throws<FormatException>(() => HoconSyntax.Check(text)).Message);

    [Theory]
    [InlineData("a { b = [{ c = 1 }], d = ${a.b} }")]
    [InlineData("a = \"{ \\\" [\" # } ]\nb = 1 // {\"")]
    [InlineData("a = \"\"\"\n{ \" [\n\"\"\"")]
    [InlineData("")]
    public void Brackets_in_strings_and_comments_are_ignored(string text) => HoconSyntax.Check(text);

    [Fact]
    public void A_setting_without_a_value_is_refused() =>
        Assert.Contains(
            "tikv.pd.leader-schedule-limit has no value",
            Assert.Throws<FormatException>(() => UserSettings.Parse("tikv.pd.leader-schedule-limit = ")).Message,
            StringComparison.Ordinal
        );
}
