using System.Text.RegularExpressions;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>
/// Checks that a test runs each block of code in the pages for users. The test has the block's text between a line
/// <c>// begin</c> and a line <c>// end</c>. Only the white space and the stand-ins may differ, and the block's using
/// directives are at the top of the file. A block may also be an excerpt of a sample.
/// </summary>
public sealed partial class CodeBlockTests
{
    /// <summary>The blocks that no test has as a marked region, by a string in them.</summary>
    private static readonly (string Page, string Text, string Reason)[] _exceptions =
    [
        ("README.md", "WebApplication.CreateBuilder", "PackageTests builds and runs it from the page"),
        ("docs/start/getting-started.md", "WebApplication.CreateBuilder", "PackageTests runs it from the page"),
        ("docs/operating/tls.md", "tikv.tls", "TlsTests and WalkthroughTests start nodes with it from the page"),
        ("docs/operating/access.md", "\"caller\"", "AccessExampleTests compares it with a line of a real audit log"),
        ("docs/coding/clients.md", "txnkv.NewClient", "run by hand with v2.0.7, because the tests need no Go"),
        ("docs/coding/dotnet.md", "AddExecutable", "run by hand with 13.6.5, because the tests need no Aspire"),
        ("docs/coding/sql.md", "cluster-ssl-ca", "run by hand, because the tests need no TiDB"),
    ];

    /// <summary>What a test writes, and what the page shows in its place.</summary>
    private static readonly (string Test, string Page)[] _standIns =
    [
        ("(endpoint)", "(\"127.0.0.1:2379\")"),
        ("= endpoint", "= \"127.0.0.1:2379\""),
        ("Raw(node)", "Raw(\"127.0.0.1:2551\")"),
        ("(actorPorts,", "(\"n1:2551,n2:2551,n3:2551\","),
        ("remotingPort", "8110"),
        ("_application.Place", "node => node.DataDirectory = \"data\""),
        ("bucket", "\"s3://backups/shop\""),
        ("sqlReadJournal", "system.ReadJournalFor<SqlReadJournal>(SqlReadJournal.Identifier)"),
        ("console.", "Console."),
    ];

    private static readonly List<(string Code, string Source)> _regions =
    [
        .. from path in Checkout.Files("tests", "*.cs")
        let source = File.ReadAllText(Path.Combine(Checkout.Root, path))
        from Match region in Region().Matches(source)
        select (
            Squeeze(_standIns.Aggregate(region.Groups[1].Value, (code, pair) => code.Replace(pair.Test, pair.Page))),
            source
        ),
    ];

    private static readonly List<(string Page, string Code)> _blocks =
    [
        .. Page.All.SelectMany(page => page.Blocks, (page, b) => (page.Path, b.Code)),
    ];

    [Fact]
    public void Block_of_code_is_a_marked_region_of_a_test()
    {
        var untested = _blocks.Where(block => !_regions.Any(region => Shows(block.Code, region))).ToList();
        var samples = Checkout.Files("samples", "*.cs").Select(path => Squeeze(Page.Read(path).Text)).ToList();
        untested.RemoveAll(block => samples.Any(sample => sample.Contains(CodeOf(block.Code))));
        foreach (var (page, text, reason) in _exceptions)
            Assert.True(
                untested.RemoveAll(block => block.Page == page && block.Code.Contains(text)) == 1,
                $"obsolete exception: {reason}"
            );
        Assert.True(
            untested.Count == 0,
            string.Join('\n', untested.Select(block => $"no test has this of {block.Page}:\n{block.Code}"))
        );
    }

    [Fact]
    public void Marked_region_of_a_test_is_shown_by_a_page() =>
        Assert.Empty(
            _regions.Where(region => !_blocks.Any(block => Shows(block.Code, region))).Select(region => region.Code)
        );

    private static bool Shows(string block, (string Code, string Source) region) =>
        CodeOf(block) == region.Code
        && UsingDirective().Matches(block).All(directive => region.Source.Contains(directive.Value));

    private static string CodeOf(string block) => Squeeze(UsingDirective().Replace(block, ""));

    private static string Squeeze(string code) => code.Replace(" ", "").Replace("\n", "");

    [GeneratedRegex(@"^ *// begin\n(.*?)^ *// end$", RegexOptions.Multiline | RegexOptions.Singleline)]
    private static partial Regex Region();

    [GeneratedRegex(@"^using [\w.]+;$", RegexOptions.Multiline)]
    private static partial Regex UsingDirective();
}
