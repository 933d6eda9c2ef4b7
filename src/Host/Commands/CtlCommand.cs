using System.CommandLine;

namespace TiKvActors.Host.Commands;

/// <summary>The commands <c>tkv ctl …</c>, which administer a cluster.</summary>
internal static class CtlCommand
{
    private static readonly CommonOptions _common = new();
    private static readonly KeyNotation _keys = new();

    public static Command Create()
    {
        var command = new Command("ctl", "Administer a cluster\n\nExample: ./tkv ctl region list")
        {
            TopCommand.Create(_common, _keys),
            DiagnoseCommand.Create(_common),
            new RegionCommand(_common, _keys).Create(),
            ClusterCommand.Create(_common),
            MemberCommand.Create(_common),
            StoreCommand.Create(_common),
            OperatorCommand.Create(_common),
            SchedulerCommand.Create(_common, _keys),
            ConfigCommand.Create(_common),
            LogLevelCommand.Create(_common),
            new SiteCommand(_common).Create(),
            new PlacementCommand(_common, _keys).Create(),
            TimestampCommand.Create(_common),
            GcCommand.Create(_common),
            CompactCommand.Create(_common),
            LockCommand.Create(_common, _keys),
            KeyspaceCommand.Create(_common),
            new AccessCommand(_common).CreateUser(),
            new AccessCommand(_common).CreateAccess(),
            MvccCommand.Create(_common, _keys),
            FlashbackCommand.Create(_common, _keys),
            ImportCommand.Create(_common),
            new FeedCommand(_common).CreateFeed(),
            UnsafeCommand.Create(_common, _keys),
        };
        _common.AddTo(command);
        _keys.AddTo(command);
        return command;
    }
}
