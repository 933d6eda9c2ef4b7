using TiKvActors.Host.Terminal;
using TiKvActors.Stress.Check;

namespace TiKvActors.Stress.Tests;

public class UpgradeCheckTests
{
    [Fact]
    public void Sources_without_a_repository_are_refused()
    {
        using var root = new TemporaryDirectory();
        var refusal = Assert.Throws<CommandException>(() => EarlierBuild.GetOrBuild(root.Path, "v1.0.0", _ => { }));
        Assert.Contains("has no .git", refusal.Message);
    }

    [Fact]
    public void Client_is_unserved_if_one_kind_of_call_no_longer_succeeds()
    {
        var put = new HistoryOperation
        {
            Process = "old",
            Number = 1,
            Kind = HistoryKind.Put,
            Invoked = 20,
            Outcome = HistoryOutcome.Ok,
        };
        var get = put with { Kind = HistoryKind.Get };
        var earlier = put with { Invoked = 5 };
        var refused = put with { Outcome = HistoryOutcome.Failed, Error = "refused" };
        HistoryOperation[] history =
        [
            earlier,
            get,
            refused,
            put with
            {
                Process = "new",
            },
            get with
            {
                Process = "new",
            },
        ];

        Assert.Equal(
            ["client process old lacks a successful put (last error: refused)"],
            UpgradeRun.FindUnservedClients(["old", "new"], history, since: 10)
        );
    }
}
