using System.CommandLine;
using TiKvActors.Host.Commands.Backups;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Commands.Monitoring;
using TiKvActors.Host.Commands.Nodes;
using TiKvActors.Host.Commands.Recovery;
using TiKvActors.Host.Commands.Regions;
using TiKvActors.Host.Commands.Tenants;
using TiKvActors.Host.Commands.Transactions;

namespace TiKvActors.Host.Commands;

/// <summary>The commands <c>tkv ctl …</c>, which administer a cluster.</summary>
internal static class CtlCommand
{
    private static readonly CommonOptions _common = new();
    private static readonly KeyNotation _keys = new();

    public static Command Create()
    {
        var command = new Command("ctl", "Administer a cluster\n\nExample: tkv ctl region list");
        command.AddGroup(
            "Monitor",
            TopCommand.Create(_common, _keys),
            DiagnoseCommand.Create(_common),
            LogLevelCommand.Create(_common)
        );
        command.AddGroup(
            "Nodes",
            ClusterCommand.Create(_common),
            StoreCommand.Create(_common),
            MemberCommand.Create(_common),
            new SiteCommand(_common).Create(),
            CompactCommand.Create(_common)
        );
        command.AddGroup(
            "Regions and scheduling",
            new RegionCommand(_common, _keys).Create(),
            new PlacementCommand(_common, _keys).Create(),
            SchedulerCommand.Create(_common, _keys),
            OperatorCommand.Create(_common),
            ConfigCommand.Create(_common)
        );
        command.AddGroup(
            "Tenants",
            KeyspaceCommand.Create(_common),
            new AccessCommand(_common).CreateUser(),
            new AccessCommand(_common).CreateAccess()
        );
        command.AddGroup(
            "Transactions",
            TimestampCommand.Create(_common),
            LockCommand.Create(_common, _keys),
            MvccCommand.Create(_common, _keys),
            GcCommand.Create(_common)
        );
        command.AddGroup(
            "Recovery",
            FlashbackCommand.Create(_common, _keys),
            ImportCommand.Create(_common),
            UnsafeCommand.Create(_common, _keys)
        );
        _common.AddTo(command);
        _keys.AddTo(command);
        return command;
    }
}
