using System.Text.RegularExpressions;

namespace TiKvActors.Host.Terminal;

/// <summary>
/// Rewrites the remedies in the libraries' messages for users of the command line. A library names a call or a setting,
/// because an application has no <c>./tkv</c>.
/// </summary>
internal static class CommandHints
{
    private static readonly (string Pattern, string Replacement)[] _hints =
    [
        (@"AdminApi\.AddMemberAsync\((\w+), ""?([^"")]+)""?\)", "./tkv ctl member add $1 $2"),
        (@"AdminApi\.RemoveMemberAsync\((\d+)\)", "./tkv ctl member remove $1"),
        (@"AdminApi\.ReplaceMemberAsync\(([\w-]+), ([\w-]+), ""?([^"")]+)""?\)", "./tkv ctl member replace $1 $2 $3"),
        (@"AdminApi\.ListStoreStatusAsync\(\)", "./tkv ctl store list"),
        (@"AdminApi\.RemoveStoreAsync\((\d+), physicallyDestroyed: true\)", "./tkv ctl store remove $1 --force"),
        (@"(with|without) physicallyDestroyed", "$1 --force"),
        (@"AdminApi\.ChangeSettingAsync\(""label\.([^""]+)"", ""([^""]*)"", ID\)", "./tkv ctl store label ID $1=$2"),
        (@"AdminApi\.ChangeSettingAsync\(""([^""]+)"", N\)", "./tkv ctl config set $1 N"),
        (@"AdminApi\.RemovePlacementRuleAsync\(""([^""]+)""\)", "./tkv ctl placement remove $1"),
        (@"AdminApi\.ReleaseClusterVersionAsync\(\)", "./tkv ctl cluster release-version"),
        (@"AdminApi\.CheckRegionsAsync\(\)", "./tkv ctl region check"),
        (@"AdminApi\.VerifyRegionAsync\((\d+)\)", "./tkv ctl region verify $1"),
        (@"AdminApi\.ReplaceReplicasAsync\((\d+), \[STORE\]\)", "./tkv ctl region replace-replica $1 STORE"),
        (@"AdminApi\.SetReplicasAsync\((\d+)\)", "./tkv ctl region replicate $1"),
        (@"AdminApi\.RecoverRegionsAsync\(\[(\d+)\], isConfirmed: true\)", "./tkv ctl unsafe recover $1"),
        (
            @"BackupScheduleApi\.AddAsync\(SCHEDULE\)",
            "./tkv backup schedule add nightly s3://BUCKET/PREFIX --cron @daily --keep 7"
        ),
        (@"BackupScheduleApi\.ListAsync\(\)", "./tkv backup schedule list"),
        (@"BackupScheduleApi\.RunAsync\(""([^""]+)""\)", "./tkv backup schedule run $1"),
        (@"BackupScheduleApi\.ResumeAsync\(""([^""]+)""\)", "./tkv backup schedule resume $1"),
        (@"AccessApi\.GrantAsync\(""([^""]+)"", Admin\)", "./tkv ctl user grant $1 admin"),
        (@"AccessApi\.SetLimitsAsync\(""([^""]+)"", maxBytes: SIZE\)", "./tkv ctl keyspace limit $1 --size SIZE"),
        (@"FeedApi\.CreateAsync\(FEED\)", "./tkv backup log start s3://BUCKET/PREFIX"),
        (@"FeedApi\.ResumeAsync\(""([^""]+)""\)", "./tkv ctl feed resume $1"),
        ("Begin again with the current values", "Begin again with --current, and without --from"),
        (@"ImportApi\.AbortAsync\((\d+)\)", "./tkv ctl import abort $1"),
        (@"RestoreOptions\.Keyspace", "--keyspace"),
        (@"(BulkLoad|Restore)Options\.TemporaryFolder", "--temp-dir"),
        ("its encryption key must be given", "give its key with --encryption-key-file or --encryption-key-env"),
        (@"created with tikv\.pd\.api-version = ", "created with ./tkv playground --api "),
        ("the former PD nodes must be given", "give its former seeds with --seed"),
        ("the address must be given", "give it with --address"),
        (@"(listed in|check) tikv\.meta\.members", "$1 --seed (tikv.meta.members)"),
    ];

    /// <summary>
    /// The parsed patterns. .NET's own cache is too small for them, and the console rewrites hundreds of texts.
    /// </summary>
    private static readonly Regex[] _patterns = Array.ConvertAll(_hints, hint => new Regex(hint.Pattern));

    /// <summary>
    /// Returns the message with commands and options in place of the calls and settings that it recommends.
    /// </summary>
    public static string Apply(string message) =>
        _hints.Index().Aggregate(message, (text, hint) => _patterns[hint.Index].Replace(text, hint.Item.Replacement));
}
