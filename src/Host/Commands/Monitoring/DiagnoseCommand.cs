using System.CommandLine;
using TiKvActors.Client.Admin;
using TiKvActors.Cluster.Diagnosis;
using TiKvActors.Host.Bundles;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.WebConsole.Cluster;

namespace TiKvActors.Host.Commands.Monitoring;

/// <summary>
/// The command <c>tkv ctl diagnose</c>, which checks a cluster, and can write a bundle for a bug report.
/// </summary>
internal static class DiagnoseCommand
{
    public static Command Create(CommonOptions common)
    {
        var bundle = new Option<FileInfo?>("--bundle")
        {
            Description =
                "Also write a zip file for a bug report, without keys, values or secrets; the file must not exist",
            HelpName = "FILE",
        };
        var command = new Command(
            "diagnose",
            "Check the cluster, and say what to do about each problem\n\n"
                + "It also checks that this machine reaches the addresses that the nodes advertise to clients,\n"
                + "and the queues of .NET programs.\n"
                + "The exit status is 1 if there is a warning or worse.\n\n"
                + "Example: tkv ctl diagnose --bundle report.zip"
        )
        {
            bundle,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var file = parsed.GetValue(bundle)?.FullName;
                if (Path.Exists(file))
                    throw new CommandException(
                        ExitCode.BadUsage,
                        $"--bundle {file}: it exists; remove it, or choose another name"
                    );
                await using var tikv = common.ForNodes(parsed);
                var output = common.Output(parsed);
                var parts = file is null ? new NodeReportRequest { WithSettings = true } : SupportBundle.Parts;
                var report = await tikv.Admin.Monitoring.GetReportAsync(parts, cancellation);
                report.Insert(await ClientPortCheck.RunAsync(report, tikv.Admin, cancellation));
                report.Insert(await CheckOldReporterAsync(report, tikv.Admin, cancellation));
                await new QueueCheck().AddToAsync(
                    report,
                    name => common.ForKeyspace(parsed, name),
                    Timeout.InfiniteTimeSpan,
                    namesQueues: true,
                    cancellation
                );
                if (output.Json)
                    output.JsonLine(json => FindingPrinter.Write(json, report));
                else
                    FindingPrinter.Print(report, output);
                output.Flush();
                if (file is not null)
                {
                    var gathered = await SupportBundle.GatherAsync(tikv.Admin, report, output.Message, cancellation);
                    gathered.Save(file);
                    output.Message(
                        $"wrote {file}: it has no keys, values or secrets, but the addresses and labels of the nodes"
                    );
                }

                return FindingPrinter.Worst(report) > Finding.Types.Severity.Note ? ExitCode.Failed : ExitCode.Done;
            }
        );
        return command;
    }

    /// <summary>
    /// Repeats the check of certificates if a node of 1.0.0-rc.1 may have written the report. Such a node neither warns
    /// of itself, nor says whether access control is on.
    /// </summary>
    internal static async Task<Finding?> CheckOldReporterAsync(
        ClusterReport report,
        AdminApi admin,
        CancellationToken cancellation
    )
    {
        if (report.Limits?.Policy is not { IsEnabled: false } || !report.Nodes.Any(NodeMismatchChecks.IgnoresUsages))
            return null;
        var access = await admin.Access.GetAsync(cancellation);
        return NodeMismatchChecks.Certificates(report.Nodes, new() { Policy = new() { IsEnabled = access.IsEnabled } });
    }
}
