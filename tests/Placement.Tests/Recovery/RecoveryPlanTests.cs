using System.Text;
using System.Text.RegularExpressions;
using Google.Protobuf;
using TiKvActors.Placement.Recovery;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Tests.Recovery;

/// <summary>
/// Runs the scenario files in <c>testdata</c>. Their commands:
/// <code>
/// store ID REGION...     a remaining store, with the regions of its peers as REGION:START-END@VERSION.CONFVER(PEER,...)
/// plan STORE...          prints what to do when these stores are lost, and forgets all stores
/// </code>
/// A peer is named by its store. A letter behind it means a learner (l), an incoming voter (i) or a demoting voter (d).
/// </summary>
public sealed partial class RecoveryPlanTests
{
    private readonly Dictionary<ulong, IReadOnlyList<Region>> _stores = [];

    public static TheoryData<string> Files() => GoldenFile.In("tests/Placement.Tests/testdata");

    [Theory, MemberData(nameof(Files))]
    public void Plan_restores_what_is_left(string file) => GoldenFile.Open(file).Check(Execute);

    private string Execute(string line)
    {
        var words = line.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        if (words[0] == "store")
        {
            _stores.Add(ulong.Parse(words[1]), [.. words.Skip(2).Select(Parse)]);
            return "";
        }

        Assert.Equal("plan", words[0]);
        var plan = RecoveryPlan.Make(_stores, words.Skip(1).Select(ulong.Parse).Contains, learnerIndex: (store, _) =>
            100 - store
        );
        _stores.Clear();
        var output = new StringBuilder();
        foreach (var region in plan.Regions)
            output.Append(
                $"recover "
                    + $"{region.Id}:{Range(region.StartKey, region.EndKey)}@{region.RegionEpoch.Version}.{region.RegionEpoch.ConfVer}\n"
            );
        foreach (var region in plan.Regions.Where(r => plan.Successors.ContainsKey(r.Id)))
            output.Append($"the learner on store {plan.Successors[region.Id]} takes over {region.Id}\n");
        foreach (var range in plan.LostRanges)
            output.Append($"lost {Range(range.StartKey, range.EndKey)}\n");
        foreach (var (store, region, kind) in plan.Leftovers)
            output.Append($"{kind} on store {store}: {region.Id}:{Range(region.StartKey, region.EndKey)}\n");
        return output.Length == 0 ? "nothing to do\n" : output.ToString();
    }

    private static string Range(ByteString start, ByteString end) => $"{start.ToStringUtf8()}-{end.ToStringUtf8()}";

    private static Region Parse(string text)
    {
        var match = RegionText().Match(text);
        Assert.True(match.Success, text);
        var id = ulong.Parse(match.Groups[1].Value);
        return new Region
        {
            Id = id,
            StartKey = ByteString.CopyFromUtf8(match.Groups[2].Value),
            EndKey = ByteString.CopyFromUtf8(match.Groups[3].Value),
            RegionEpoch = new RegionEpoch
            {
                Version = ulong.Parse(match.Groups[4].Value),
                ConfVer = ulong.Parse(match.Groups[5].Value),
            },
            Peers =
            {
                match
                    .Groups[6]
                    .Value.Split(',')
                    .Select(p => (Store: ulong.Parse(p.TrimEnd('l', 'i', 'd')), Role: p[^1]))
                    .Select(p => new Peer
                    {
                        Id = 100 * id + p.Store,
                        StoreId = p.Store,
                        Role = p.Role switch
                        {
                            'l' => PeerRole.Learner,
                            'i' => PeerRole.IncomingVoter,
                            'd' => PeerRole.DemotingVoter,
                            _ => PeerRole.Voter,
                        },
                    }),
            },
        };
    }

    [GeneratedRegex(@"^(\d+):(\w*)-(\w*)@(\d+)\.(\d+)\((.*)\)$")]
    private static partial Regex RegionText();
}
