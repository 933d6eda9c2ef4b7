using System.IO.Compression;
using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Bundles;

/// <summary>A zip file for a bug report. All that it contains has passed <see cref="Redaction"/>.</summary>
internal sealed class SupportBundle
{
    private const string Contents = $"""
        The state of a TiKvActors cluster, written by 'tkv ctl diagnose --bundle'.

        cluster.json      findings, members of the Akka cluster and of the meta group, stores, counts of region problems
        nodes/*.json      each node's resources, last hour, events, slow requests, lock waits and settings
        regions.json      the first 10,000 regions in key order, without their boundaries
        operators.json    running and ended operators
        schedulers.json   PD's schedulers
        pd-settings.json  PD's settings that can be changed at run time

        Keys and values are removed. Strings that could contain keys or secrets are replaced by "{Redaction.LeftOut}".
        A field that is missing is 0 or empty, or has the first value of its enumeration.

        """;

    private static readonly JsonFormatter _formatter = new(JsonFormatter.Settings.Default.WithIndentation(" "));

    private readonly List<(string Name, IMessage Content)> _files = [];
    private readonly List<string> _missing = [];

    public SupportBundle(ClusterReport report)
    {
        var cluster = report.Clone();
        cluster.Nodes.Clear();
        Add("cluster.json", cluster);
        foreach (var node in report.Nodes)
            Add(
                $"nodes/{string.Concat(node.Address.Select(c => char.IsAsciiLetterOrDigit(c) || c is '.' or '-' ? c : '_'))}.json",
                node
            );
    }

    /// <summary>The parts that the report for a bundle needs of each node.</summary>
    public static NodeReportRequest Parts =>
        new()
        {
            HistorySeconds = 3600,
            StepSeconds = 10,
            WithSlowRequests = true,
            WithLockWaits = true,
            WithEvents = true,
            WithSettings = true,
            WithShards = true,
        };

    /// <summary>Returns a bundle of the report, and of what PD knows, as far as PD responds.</summary>
    /// <param name="warn">Receives a message for each part that is missing.</param>
    public static async Task<SupportBundle> GatherAsync(
        AdminApi admin,
        ClusterReport report,
        Action<string> warn,
        CancellationToken cancellation
    )
    {
        var bundle = new SupportBundle(report);
        var pdError = report.PdError;
        await AddAsync("regions.json", async () =>
        {
            var (regions, hasMore) = await admin.Regions.ListAsync(new RegionFilter(), cancellation);
            return new ListRegionsResponse { Regions = { regions.Select(r => r.Status!) }, HasMore = hasMore };
        });
        await AddAsync("operators.json", async () =>
            new ListOperatorsResponse
            {
                Operators = { await admin.Scheduling.ListOperatorsAsync(regionId: 0, withEnded: true, cancellation) },
            }
        );
        await AddAsync("schedulers.json", async () => await admin.Scheduling.ListSchedulersAsync(cancellation));
        await AddAsync("pd-settings.json", async () =>
            new GetSettingsResponse { Settings = { await admin.Scheduling.GetSettingsAsync(storeId: 0, cancellation) } }
        );
        if (bundle._missing.Count > 0)
            warn($"the bundle lacks {string.Join(", ", bundle._missing)}, because PD does not respond: {pdError}");
        return bundle;

        async Task AddAsync(string name, Func<Task<IMessage>> ask)
        {
            try
            {
                if (pdError.Length == 0)
                {
                    bundle.Add(name, await ask());
                    return;
                }
            }
            catch (TikvException e)
            {
                pdError = e.Message;
            }

            bundle._missing.Add(name);
        }
    }

    public void Add(string name, IMessage content) => _files.Add((name, Redaction.Of(content)));

    /// <exception cref="IOException">The file exists, or cannot be written.</exception>
    public void Save(string file)
    {
        using var zip = ZipFile.Open(file, ZipArchiveMode.Create);
        var missing =
            _missing.Count == 0 ? "" : $"\nMissing, because PD did not respond: {string.Join(", ", _missing)}\n";
        Write("README.txt", Contents + missing);
        foreach (var (name, content) in _files)
            Write(name, _formatter.Format(content) + "\n");

        void Write(string name, string text)
        {
            using var writer = new StreamWriter(zip.CreateEntry(name).Open());
            writer.Write(text);
        }
    }
}
