using Google.Protobuf;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Tests.Scheduling;

/// <summary>
/// Runs the scenario files in <c>testdata/scheduling</c> on a <see cref="SimulatedCluster"/>. Their commands:
/// <code>
/// cluster PART; PART...         starts a new cluster. A part is "stores COUNT", "config NAME=VALUE...", "schedulers NAME...",
///                               or a "store" or "region" line of SimulatedCluster
/// start STORE [LABEL=VALUE...]  starts a new store, or restarts one
/// kill|stop|remove STORE        the store crashes, announces that it is stopping, or is removed by an administrator
/// stats STORE NAME=VALUE...     the store reports its capacity, available space and slow-score
/// set NAME=VALUE [store=ID]     changes a setting of PD or of a store
/// replicas COUNT                changes the number of replicas
/// rule LABEL=VALUE              allows voters only on stores with this label
/// scheduler add|remove NAME [store=ID] [end=KEY]
/// lose-steps on|off             drops the steps that PD sends to the regions
/// restart-pd, suspend-pd TIME   PD restarts, or is frozen for a time
/// run TIME                      lets time pass, for example 5s, 10m or 1h
/// regions, ids                  prints the stores of each region (the leader's first), or the ids of the regions
/// leaders, peers                prints STORE:COUNT for each store that has any
/// operators                     prints the number of operators of each kind and status, including those that have ended
/// steps                         prints the number of steps that the regions have carried out since the last "steps"
/// explain-merge INDEX           prints why a region merges or not. The first region has index 0
/// </code>
/// </summary>
public sealed class ScenarioTests
{
    private SimulatedCluster _cluster = null!;
    private int _printedSteps;

    public static TheoryData<string> Files() => GoldenFile.In("tests/Placement.Tests/testdata/scheduling");

    [Theory, MemberData(nameof(Files))]
    public void Scenario_prints_its_recorded_output(string file) => GoldenFile.Open(file).Check(Execute);

    private string Execute(string line)
    {
        var words = line.Split(' ');
        if (Query(words) is { } output)
            return output.Length == 0 ? "none\n" : $"{output}\n";
        Change(words);
        return "";
    }

    /// <summary>Returns the output of a command that reads the cluster's state; null for any other command.</summary>
    private string? Query(string[] words) =>
        words switch
        {
            ["regions"] => _cluster.Regions,
            ["ids"] => string.Join(' ', _cluster.RegionIds),
            ["leaders"] => _cluster.Leaders,
            ["peers"] => _cluster.Peers,
            ["operators"] => string.Join(
                '\n',
                _cluster.Operators.CountBy(o => $"{o.Kind} {o.Status}").Select(c => $"{c.Key}: {c.Value}").Order()
            ),
            ["steps"] => $"{_cluster.Steps - Interlocked.Exchange(ref _printedSteps, _cluster.Steps)}",
            ["explain-merge", var index] => _cluster
                .Ask<ExplainRegionResponse>(
                    new ExplainRegionRequest
                    {
                        Header = _cluster.Header,
                        RegionId = _cluster.RegionIds[int.Parse(index)],
                    }
                )
                .Findings.Single(f => f.Kind == "merge-region")
                .Conclusion,
            _ => null,
        };

    private void Change(string[] words)
    {
        Action change = words switch
        {
            ["cluster", .. var parts] => () =>
            {
                _cluster = NewCluster(string.Join(' ', parts));
                _printedSteps = 0;
            },
            ["start", var store, .. var labels] => () => _cluster.StartStore(ulong.Parse(store), labels),
            ["kill", var store] => () => _cluster.Kill(ulong.Parse(store)),
            ["stop", var store] => () => _cluster.BeginStop(ulong.Parse(store)),
            ["remove", var store] => () =>
                Ask<RemoveStoreResponse>(
                    new RemoveStoreRequest { Header = _cluster.Header, StoreId = ulong.Parse(store) }
                ),
            ["stats", var store, ..] => () =>
                _cluster.Set(
                    ulong.Parse(store),
                    new StoreStats
                    {
                        StoreId = ulong.Parse(store),
                        Capacity = Number("capacity"),
                        Available = Number("available"),
                        SlowScore = Number("slow-score"),
                    }
                ),
            ["set", var setting, ..] when setting.Split('=') is [var name, var value] => () =>
                Ask<ChangeSettingResponse>(
                    new ChangeSettingRequest
                    {
                        Header = _cluster.Header,
                        StoreId = Number("store"),
                        Name = name,
                        Value = value,
                    }
                ),
            ["replicas", var count] => () =>
                Ask<ChangeSettingResponse>(
                    new ChangeSettingRequest
                    {
                        Header = _cluster.Header,
                        Name = "max-replicas",
                        Value = count,
                    }
                ),
            ["rule", var label] when label.Split('=') is [var key, var value] => () =>
                Ask<ChangePlacementRuleResponse>(
                    new ChangePlacementRuleRequest
                    {
                        Header = _cluster.Header,
                        Changes =
                        {
                            new PlacementRuleChanged
                            {
                                Rule = new()
                                {
                                    Id = key,
                                    Constraints =
                                    {
                                        new LabelConstraint { Key = key, Values = { value } },
                                    },
                                },
                            },
                        },
                    }
                ),
            ["scheduler", var verb, var name, ..] => () =>
                Ask<ChangeSchedulerResponse>(
                    new ChangeSchedulerRequest
                    {
                        Header = _cluster.Header,
                        Scheduler = new()
                        {
                            Name = name,
                            StoreId = Number("store"),
                            EndKey = ByteString.CopyFromUtf8(Option("end") ?? ""),
                        },
                        Change = Enum.Parse<SchedulerChange>(verb, ignoreCase: true),
                    }
                ),
            ["lose-steps", "on" or "off"] => () => _cluster.LosesSteps = words[1] == "on",
            ["restart-pd"] => _cluster.RestartPd,
            ["suspend-pd", var time] => () => _cluster.SuspendPd(ParseTime(time)),
            ["run", var time] => () => _cluster.Run(ParseTime(time)),
            _ => throw new FormatException($"unknown command: {string.Join(' ', words)}"),
        };
        change();

        string? Option(string name) =>
            words.Select(w => w.Split('=')).FirstOrDefault(w => w.Length == 2 && w[0] == name)?[1];
        uint Number(string name) => uint.Parse(Option(name) ?? "0");
    }

    private void Ask<T>(object request)
        where T : IPdResponse => Assert.Null(_cluster.Ask<T>(request).Header.Error);

    private static SimulatedCluster NewCluster(string description)
    {
        var parts = description.Split("; ");
        var config = new SchedulingConfig();
        foreach (var setting in Arguments("config").Select(s => s.Split('=')))
            config = SchedulingSettings.OfPd.Single(s => s.Name == setting[0]).Change(config, setting[1]);
        var stores = Arguments("stores")
            .SelectMany(count => Enumerable.Range(1, int.Parse(count)))
            .Select(id => $"store {id}");
        return new SimulatedCluster(string.Join('\n', stores.Concat(parts)), config, [.. Arguments("schedulers")]);

        IEnumerable<string> Arguments(string part) =>
            parts.Select(p => p.Split(' ')).Where(w => w[0] == part).SelectMany(w => w.Skip(1));
    }

    private static TimeSpan ParseTime(string text) =>
        TimeSpan.FromSeconds(
            int.Parse(text[..^1])
                * text[^1] switch
                {
                    's' => 1,
                    'm' => 60,
                    'h' => 3600,
                    _ => throw new FormatException(text),
                }
        );
}
