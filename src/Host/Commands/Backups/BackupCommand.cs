using System.CommandLine;
using System.Diagnostics;
using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Commands.Data;
using TiKvActors.Host.Server;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Backups;

/// <summary>The commands <c>tkv backup …</c> and <c>tkv restore</c>.</summary>
internal sealed class BackupCommand
{
    private readonly CommonOptions _common = new();
    private readonly KeyNotation _keys = new();
    private readonly BackupFlags _flags = new();

    private delegate Task Run(
        ParseResult parsed,
        BackupLocation location,
        TransferProgressPrinter display,
        CancellationToken cancellation
    );

    public Command CreateBackup() =>
        WithCommonOptions(
            new Command(
                "backup",
                "Back up a cluster to a directory, S3 or Azure, and manage backups\n\n"
                    + "Example: tkv backup create ./backups"
            )
            {
                Create(),
                List(),
                Show(),
                Verify(),
                Compare(),
                Delete(),
                BackupScheduleCommand.Create(_common),
                new LogBackupCommand(_common).Create(),
            }
        );

    public Command CreateRestore()
    {
        var settings = new Option<bool>("--with-settings")
        {
            Description = "Also restore PD's changed settings and the placement rules",
        };
        var skipGrants = new Option<bool>("--skip-grants")
        {
            Description =
                "Leave the cluster's grants and access control as they are, even if that opens protected keys",
        };
        var force = TableCommand.Force();
        var command = new Command(
            "restore",
            "Restore a backup into empty keyspaces or ranges\n\n"
                + "Missing keyspaces are created, and so is a missing directory of --data. "
                + "The ranges refuse requests until all keys are written and verified. "
                + "A whole cluster comes with its grants, limits and (paused) backup schedules. "
                + "After an interruption, the same command resumes; 'tkv ctl import abort' undoes it.\n\n"
                + "Example: tkv restore ./backups --data ./data\n"
                + "Example: tkv restore ./backups --keyspace shop --into shop-copy\n"
                + "Example: tkv restore ./backups --keyspace shop --into shop-copy --to 2026-12-28T09:29:59Z"
        )
        {
            _flags.Location,
            _flags.Name,
            _flags.To,
            _flags.TempDir,
            _flags.Keyspace,
            _flags.Into,
            _flags.Only,
            settings,
            skipGrants,
            force,
            _flags.Via,
            _flags.Rate,
            _flags.KeyFile,
            _flags.KeyVariable,
        };
        return WithAction(WithCommonOptions(command), (parsed, location, display, cancellation) =>
        {
            var options = _flags.ReadRestoreOptions(parsed, display) with
            {
                WithSettings = parsed.GetValue(settings),
                SkipGrants = parsed.GetValue(skipGrants),
                Force = parsed.GetValue(force),
                Route = _flags.ReadRoute(parsed),
            };
            Task RunAsync() => RestoreAsync(parsed, location, options, display, cancellation);
            return DirectoryRestore.RunAsync(_common, parsed, location, options.Name, RunAsync, cancellation);
        });
    }

    private async Task RestoreAsync(
        ParseResult parsed,
        BackupLocation location,
        RestoreOptions options,
        TransferProgressPrinter display,
        CancellationToken cancellation
    )
    {
        await using var client = await _common.ConnectAsync(parsed, cancellation);
        var watch = Stopwatch.StartNew();
        options = await _flags.WithTimeAsync(options, parsed, client, cancellation);
        if (
            options is { ToTimestamp: null, ToTime: null, Name: null }
            && options.Kinds != KeyKinds.Raw
            && await location.ListLogsAsync(cancellation) is [_, ..]
        )
            throw new CommandException(
                ExitCode.BadUsage,
                $"{location} has a log: give --to TIME, --to latest, or the name of a full backup"
            );
        var (backup, sections) = await client.Backups.RestoreAsync(location, options, cancellation);
        display.Notice(
            "restored and verified "
                + $"{BackupPrinter.Amount(sections.Sum(s => s.Keys), sections.Sum(s => s.Bytes), watch.Elapsed)}"
        );
        Printer(parsed).Sections(backup, sections);
    }

    private Command Create()
    {
        var name = new Argument<string?>("NAME")
        {
            Description = "Name of the backup (default: the time)",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var start = new Option<string?>("--start")
        {
            Description = "Only keys from this one on, in one keyspace",
            HelpName = "KEY",
        };
        var end = new Option<string?>("--end")
        {
            Description = "Only keys below this one, in one keyspace",
            HelpName = "KEY",
        };
        var prefix = new Option<string?>("--prefix")
        {
            Description = "Only keys that begin with PREFIX, in one keyspace",
            HelpName = "PREFIX",
        };
        var force = TableCommand.Force();
        var command = new Command(
            "create",
            "Back up the cluster, a keyspace or a range\n\n"
                + "Transactional keys are read at one timestamp; raw keys are consistent within each region only. "
                + "The name of an unfinished backup resumes it.\n\n"
                + "Example: tkv backup create s3://backups/shop --keyspace shop"
        )
        {
            _flags.Location,
            name,
            _flags.Keyspace,
            start,
            end,
            prefix,
            _flags.Only,
            force,
            _flags.Via,
            _flags.Rate,
            _flags.KeyFile,
            _flags.KeyVariable,
        };
        return WithAction(command, async (parsed, location, display, cancellation) =>
        {
            var range = (parsed.GetValue(prefix), parsed.GetValue(start), parsed.GetValue(end)) switch
            {
                (null, var from, var to) => new KeyRange(
                    _keys.Parse(parsed, start.Name, from ?? ""),
                    _keys.Parse(parsed, end.Name, to ?? "")
                ),
                (var text, null, null) => _keys.ParsePrefix(parsed, text),
                _ => throw new CommandException(ExitCode.BadUsage, "give either --start and --end, or --prefix"),
            };
            var options = new BackupOptions
            {
                Name = parsed.GetValue(name),
                Keyspace = parsed.GetValue(_flags.Keyspace),
                Start = range.Start,
                End = range.End,
                Force = parsed.GetValue(force),
                Kinds = _flags.ReadKinds(parsed),
                Route = _flags.ReadRoute(parsed),
                Key = _flags.ReadKey(parsed),
                BytesPerSecond = _flags.ReadRate(parsed),
                Progress = display,
                OnNotice = display.Notice,
            };
            await using var client = await _common.ConnectAsync(parsed, cancellation);
            var watch = Stopwatch.StartNew();
            var backup = await client.Backups.CreateAsync(location, options, cancellation);
            display.Notice($"backed up {BackupPrinter.Amount(backup.Keys, backup.Bytes, watch.Elapsed)}");
            Printer(parsed).Show(backup);
        });
    }

    private Command List() =>
        WithAction(
            new Command("list", "List the backups in a location, oldest first\n\nExample: tkv backup list ./backups")
            {
                _flags.Location,
            },
            async (parsed, location, display, cancellation) =>
            {
                var backups = await location.ListAsync(cancellation);
                var logs = await location.ListLogsAsync(cancellation);
                if (backups.Count > 0)
                    Printer(parsed).List(backups);
                else if (logs.Count == 0)
                    display.Notice(
                        $"{location} has no backups. A location is the directory above the backups' own directories"
                    );
                Printer(parsed).Logs(logs);
            }
        );

    private Command Show() =>
        WithAction(
            new Command(
                "show",
                "Describe a backup, with its checksums, and the times that logs can restore\n\n"
                    + "Example: tkv backup show ./backups"
            )
            {
                _flags.Location,
                _flags.Name,
                _flags.KeyFile,
                _flags.KeyVariable,
            },
            async (parsed, location, display, cancellation) =>
            {
                var (name, logs) = await ChooseAsync(parsed, location, display, cancellation);
                if (name is not null)
                    Printer(parsed).Show(await location.GetAsync(name, _flags.ReadKey(parsed), cancellation));
                Printer(parsed).Logs(logs);
            }
        );

    private Command Verify() =>
        WithAction(
            new Command(
                "verify",
                "Read and check every file of a backup and of the logs; needs no cluster\n\n"
                    + "Example: tkv backup verify ./backups"
            )
            {
                _flags.Location,
                _flags.Name,
                _flags.KeyFile,
                _flags.KeyVariable,
            },
            async (parsed, location, display, cancellation) =>
            {
                var (name, logs) = await ChooseAsync(parsed, location, display, cancellation);
                foreach (var log in logs)
                {
                    await location.VerifyLogAsync(log.Name, _flags.ReadKey(parsed), display, cancellation);
                    if (log.Windows.Count == 0)
                        throw new CommandException(
                            ExitCode.Failed,
                            $"log {log.Name} can restore nothing, because it lacks a full backup"
                        );
                    display.Notice($"log {log.Name} is intact for {string.Join(", and ", log.Windows)}");
                }

                if (name is null)
                    return;
                var watch = Stopwatch.StartNew();
                var backup = await location.VerifyAsync(name, _flags.ReadKey(parsed), display, cancellation);
                display.Notice(
                    $"backup {backup.Name} is intact: checked "
                        + $"{BackupPrinter.Amount(backup.Keys, backup.Bytes, watch.Elapsed)}"
                );
                Printer(parsed).Sections(backup, backup.Sections);
            }
        );

    private Command Compare() =>
        WithAction(
            new Command(
                "compare",
                "Compare the checksums of a backup and of the cluster\n\n"
                    + "The exit status is 1 if they differ.\n\n"
                    + "Example: tkv backup compare ./backups"
            )
            {
                _flags.Location,
                _flags.Name,
                _flags.To,
                _flags.TempDir,
                _flags.Keyspace,
                _flags.Into,
                _flags.Only,
                _flags.Rate,
                _flags.KeyFile,
                _flags.KeyVariable,
            },
            async (parsed, location, display, cancellation) =>
            {
                var options = _flags.ReadRestoreOptions(parsed, display);
                await using var client = await _common.ConnectAsync(parsed, cancellation);
                options = await _flags.WithTimeAsync(options, parsed, client, cancellation);
                var comparisons = await client.Backups.CompareAsync(location, options, cancellation);
                display.Dispose();
                Printer(parsed).Comparisons(comparisons);
                if (!comparisons.All(comparison => comparison.IsEqual))
                    throw new CommandException(ExitCode.Failed, "the cluster's keys differ from those in the backup");
            }
        );

    private Command Delete()
    {
        var name = new Argument<string>("NAME") { Description = "Name of the backup" };
        return WithAction(
            new Command(
                "delete",
                "Delete a backup, or the log of a stopped task\n\nExample: tkv backup delete ./backups before-upgrade"
            )
            {
                _flags.Location,
                name,
            },
            async (parsed, location, display, cancellation) =>
                display.Notice(
                    await location.DeleteAsync(parsed.GetRequiredValue(name), cancellation)
                        ? $"deleted backup {parsed.GetValue(name)}"
                        : throw new CommandException(
                            ExitCode.NotFound,
                            $"{location} has no backup {parsed.GetValue(name)}"
                        )
                )
        );
    }

    /// <summary>
    /// Returns the backup or the log that is named, or else the backup that a restore would take, and all logs.
    /// </summary>
    private async Task<(string? Backup, IReadOnlyList<BackupLogInfo> Logs)> ChooseAsync(
        ParseResult parsed,
        BackupLocation location,
        TransferProgressPrinter display,
        CancellationToken cancellation
    )
    {
        var logs = await location.ListLogsAsync(cancellation);
        if (parsed.GetValue(_flags.Name) is { } name)
            return logs.FirstOrDefault(log => log.Name == name) is { } named ? (null, [named]) : (name, []);
        try
        {
            return ((await location.GetAsync(cancellationToken: cancellation)).Name, logs);
        }
        catch (TikvException e) when (logs.Count > 0 && e is BackupNotFoundException or InvalidRequestException)
        {
            display.Notice($"only the logs follow, because {e.Message}");
            return (null, logs);
        }
    }

    private BackupPrinter Printer(ParseResult parsed) =>
        new(_common.Output(parsed), key => _keys.Format(parsed, key.Span));

    private Command WithCommonOptions(Command command)
    {
        _common.AddTo(command);
        _keys.AddTo(command);
        return command;
    }

    private Command WithAction(Command command, Run run)
    {
        // The parser mistakes an unknown option for the next argument, which would then name a directory or a backup.
        command.Validators.Add(result =>
        {
            if (result.Tokens.FirstOrDefault(token => token.Value.StartsWith('-')) is { } unknown)
                result.AddError($"unknown option {unknown.Value}");
        });
        command.SetAction(
            async (parsed, cancellation) =>
            {
                using var location = _flags.OpenLocation(parsed);
                using var display = new TransferProgressPrinter(parsed.InvocationConfiguration.Error);
                await run(parsed, location, display, cancellation);
                return ExitCode.Done;
            }
        );
        return command;
    }
}
