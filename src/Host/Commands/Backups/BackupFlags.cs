using System.CommandLine;
using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Host.Commands.Backups;

/// <summary>
/// The arguments and options that the commands for backups share. Each command adds those that it takes.
/// </summary>
internal sealed class BackupFlags
{
    public Argument<string> Location { get; } =
        new("LOCATION")
        {
            Description =
                "Where the backups are: a directory, s3://BUCKET/PREFIX[?endpoint=URL&region=NAME], "
                + "or azure://CONTAINER/PREFIX?account=NAME[&endpoint=URL]",
        };

    public Argument<string?> Name { get; } =
        new("NAME")
        {
            Description =
                "Name of the backup or log (default: the newest complete backup, "
                + "if all are of the same cluster, history and keys)",
            Arity = ArgumentArity.ZeroOrOne,
        };

    public Option<string?> KeyFile { get; } =
        new("--encryption-key-file")
        {
            Description = "File with the backup's encryption key: 64 hexadecimal digits",
            HelpName = "FILE",
        };

    public Option<string?> KeyVariable { get; } =
        new("--encryption-key-env") { Description = "Environment variable with that key", HelpName = "VARIABLE" };

    public Option<string?> Rate { get; } =
        new("--rate")
        {
            Description =
                "Size of the keys and values to move per second, such as 50MiB, or 'unlimited' "
                + $"(default when backing up: {BackupOptions.DefaultBytesPerSecondPerCore >> 20}MiB for each core "
                + $"of the nodes, at least {BackupOptions.DefaultBytesPerSecondPerStore >> 20}MiB for each store; "
                + "otherwise unlimited)",
            HelpName = "SIZE",
        };

    public Option<string?> Via { get; } =
        new Option<string?>("--via")
        {
            Description =
                "Who moves the data: all nodes in parallel, or this command "
                + "(default: auto, the nodes that have the location and the key, or else this command)",
        }.AcceptOnlyFromAmong("auto", "nodes", "client");

    public Option<string?> Keyspace { get; } =
        new("--keyspace")
        {
            Description = "Only this keyspace, or .none for transactions without one (default: all)",
            HelpName = "NAME",
        };

    public Option<string?> Into { get; } =
        new("--into")
        {
            Description = "Name of the keyspace in the cluster (default: its name in the backup)",
            HelpName = "KEYSPACE",
        };

    public Option<string?> Only { get; } =
        new Option<string?>("--only") { Description = "Only raw keys, or only transactional keys" }.AcceptOnlyFromAmong(
            "raw",
            "txn"
        );

    public Option<string?> To { get; } =
        new("--to")
        {
            Description = $"Take the transactional keys of this time from a log: 'latest', {PastTimeParser.Forms}",
            HelpName = "TIME",
        };

    public Option<string?> TempDir { get; } =
        new("--temp-dir")
        {
            Description = "Directory in which --to sorts the log (default: the system's)",
            HelpName = "DIR",
        };

    /// <summary>
    /// Adds <see cref="To"/> to the options. Only the log can tell the timestamp of a wall-clock time.
    /// </summary>
    public async Task<RestoreOptions> WithTimeAsync(
        RestoreOptions options,
        ParseResult parsed,
        TikvClient client,
        CancellationToken cancellation
    ) =>
        parsed.GetValue(To) switch
        {
            null => options,
            "latest" => options with { ToTimestamp = ulong.MaxValue },
            var text when PastTimeParser.TryParseTimestamp(text) is { } given => options with
            {
                ToTimestamp = Math.Min(long.MaxValue, given),
            },
            var text => options with
            {
                ToTime = (await PastTimeParser.ParseTimeAsync(To.Name, text, client, cancellation)).Time,
            },
        };

    public BackupLocation OpenLocation(ParseResult parsed) => BackupLocation.Open(parsed.GetRequiredValue(Location));

    public BackupKey? ReadKey(ParseResult parsed) =>
        (parsed.GetValue(KeyFile), parsed.GetValue(KeyVariable)) switch
        {
            (null, null) => null,
            ({ } file, null) => BackupKey.FromFile(file),
            (null, { } variable) => BackupKey.FromEnvironment(variable),
            _ => throw new CommandException(
                ExitCode.BadUsage,
                $"give only one of {KeyFile.Name} and {KeyVariable.Name}"
            ),
        };

    /// <returns>Bytes per second; 0 for no limit; null for the default.</returns>
    public long? ReadRate(ParseResult parsed) =>
        parsed.GetValue(Rate) switch
        {
            null => null,
            "unlimited" => 0,
            var text when Sizes.TryParse(text) is { } bytes && bytes >= 1024 => bytes,
            var text => throw new CommandException(
                ExitCode.BadUsage,
                $"--rate {text}: must be 'unlimited', or 1KiB or more, such as 50MiB"
            ),
        };

    public TransferRoute ReadRoute(ParseResult parsed) =>
        Enum.Parse<TransferRoute>(parsed.GetValue(Via) ?? "auto", ignoreCase: true);

    public KeyKinds ReadKinds(ParseResult parsed) =>
        parsed.GetValue(Only) switch
        {
            "raw" => KeyKinds.Raw,
            "txn" => KeyKinds.Transactional,
            _ => KeyKinds.All,
        };

    public RestoreOptions ReadRestoreOptions(ParseResult parsed, TransferProgressPrinter display) =>
        new()
        {
            Name = parsed.GetValue(Name),
            Keyspace = parsed.GetValue(Keyspace),
            IntoKeyspace = parsed.GetValue(Into),
            TemporaryFolder = parsed.GetValue(TempDir),
            Kinds = ReadKinds(parsed),
            Key = ReadKey(parsed),
            BytesPerSecond = ReadRate(parsed),
            Progress = display,
            OnNotice = display.Notice,
        };
}
