using TiKvActors.Host.Commands.Monitoring;

namespace TiKvActors.Hosting.Tests.Guards;

[Collection(nameof(SecuredCluster))]
public sealed class DowngradeDiagnosisTests(SecuredCluster cluster)
{
    [Fact]
    public async Task Diagnose_warns_of_a_downgraded_node_although_that_node_has_written_the_report()
    {
        var admin = cluster.Client("monitor").Admin;
        var report = await admin.Monitoring.GetReportAsync();
        report.Nodes[0].Version = "1.0.0-rc.1";
        // A current node says that access control is on, and has added the finding itself.
        Assert.Null(await DiagnoseCommand.CheckOldReporterAsync(report, admin, default));

        report.Limits.Policy.IsEnabled = false;
        var finding = await DiagnoseCommand.CheckOldReporterAsync(report, admin, default);

        Assert.Matches($"can become an administrator on .*{report.Nodes[0].Address}", finding?.Problem);
    }
}
