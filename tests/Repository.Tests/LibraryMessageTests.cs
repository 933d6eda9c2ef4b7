using System.Text.RegularExpressions;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Repository.Tests;

/// <summary>Checks the calls, settings and commands that the messages of libraries recommend.</summary>
public class LibraryMessageTests
{
    private static readonly List<(string Path, string Text)> _libraries =
    [
        .. from path in Checkout.Files("src", "*.cs").Concat(Checkout.Files("src", "*.conf"))
        where path.Split(Path.DirectorySeparatorChar)[1] != "Host"
        select (path, File.ReadAllText(Path.Combine(Checkout.Root, path))),
    ];

    [Fact]
    public void Library_names_only_calls_that_exist() =>
        Assert.DoesNotContain(Find(@"(?<=AdminApi\.)\w+Async"), call =>
            typeof(AdminApi).GetMethods().All(method => method.Name != call.Text)
        );

    [Fact]
    public void Actors_of_a_node_log_through_adapters_that_follow_the_log_level() =>
        Assert.DoesNotContain(Find(@"\bGetLogger\("), call =>
            call.Path.Split(Path.DirectorySeparatorChar)[1] == "Actors"
        );

    [Theory]
    [InlineData("AdminApi.ReplaceMemberAsync(OLD-ID, 4, \"host-4:1\")", "./tkv ctl member replace OLD-ID 4 host-4:1")]
    [InlineData("AdminApi.AddMemberAsync(4, \"host-4:1\")", "./tkv ctl member add 4 host-4:1")]
    [InlineData("AdminApi.AddMemberAsync(ID, HOST:PORT)", "./tkv ctl member add ID HOST:PORT")]
    [InlineData("AdminApi.RemoveMemberAsync(7)", "./tkv ctl member remove 7")]
    [InlineData("AdminApi.ReplaceMemberAsync(7, NEW-ID, HOST:PORT)", "./tkv ctl member replace 7 NEW-ID HOST:PORT")]
    [InlineData("(AdminApi.ListStoreStatusAsync())", "(./tkv ctl store list)")]
    [InlineData("AdminApi.RemoveStoreAsync(3, physicallyDestroyed: true)", "./tkv ctl store remove 3 --force")]
    [InlineData("remove it without physicallyDestroyed", "remove it without --force")]
    [InlineData("AdminApi.ChangeSettingAsync(\"label.zone\", \"c\", ID)", "./tkv ctl store label ID zone=c")]
    [InlineData("AdminApi.ChangeSettingAsync(\"max-replicas\", N)", "./tkv ctl config set max-replicas N")]
    [InlineData("AdminApi.RemovePlacementRuleAsync(\"hot\")", "./tkv ctl placement remove hot")]
    [InlineData("AdminApi.SetReplicasAsync(3)", "./tkv ctl region replicate 3")]
    [InlineData("AdminApi.CheckRegionsAsync()", "./tkv ctl region check")]
    [InlineData("AdminApi.VerifyRegionAsync(8)", "./tkv ctl region verify 8")]
    [InlineData("AdminApi.ReplaceReplicasAsync(8, [STORE])", "./tkv ctl region replace-replica 8 STORE")]
    [InlineData("AdminApi.RecoverRegionsAsync([5], isConfirmed: true)", "./tkv ctl unsafe recover 5")]
    [InlineData("created with tikv.pd.api-version = v2", "created with ./tkv playground --api v2")]
    [InlineData("check tikv.meta.members", "check --seed (tikv.meta.members)")]
    public void Command_line_recommends_the_command_for_a_call_or_setting(string message, string expected)
    {
        using var error = new StringWriter();
        new Output(TextWriter.Null, error, json: false).Message(message);
        Assert.Equal(expected + "\n", error.ToString());
    }

    private static IEnumerable<(string Path, string Text)> Find(string pattern) =>
        from source in _libraries
        from match in Regex.Matches(source.Text, pattern)
        select (source.Path, match.Value);
}
