using TiKvActors.Host.Commands.Monitoring;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Tests.Commands;

/// <summary>Tests how <c>tkv ctl diagnose</c> prints checks and findings.</summary>
public class FindingPrinterTests
{
    [Fact]
    public void Each_check_is_ok_or_unknown_or_has_a_finding_or_refers_to_one()
    {
        var finding = new Finding
        {
            Severity = Finding.Types.Severity.Warning,
            Check = "nodes",
            RelatedChecks = { "redundancy" },
            Problem =
                "Node 10.0.0.2:2551 (store 2) does not respond, so one more failure could stop PD and 20 regions.",
            Remedy = "Start the node again.",
        };
        var report = new ClusterReport
        {
            Checks = { "nodes", "pd", "redundancy", "settings" },
            SkippedChecks = { "settings" },
            Findings = { finding },
        };
        using var text = new StringWriter();
        FindingPrinter.Print(report, new Output(text, TextWriter.Null, json: false));
        Assert.Equal(
            """
            nodes       warning
                Node 10.0.0.2:2551 (store 2) does not respond, so one more failure could
                stop PD and 20 regions.
                Start the node again.
            pd          ok
            redundancy  warning (see nodes)
            settings    unknown

            """,
            text.ToString().ReplaceLineEndings("\n")
        );
    }
}
