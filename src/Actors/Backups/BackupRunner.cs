using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Placement.Backups;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Actors.Backups;

/// <summary>
/// Executes the <see cref="BackupDirective"/>s of its parent, PD, on the thread pool. It stops with PD's incarnation,
/// and cancels its work.
/// </summary>
internal sealed class BackupRunner : UntypedActor
{
    private sealed record ImportFinished(Import Import, Exception? Failure);

    private readonly IBackupClient? _client = BackupClientExtension.Get(Context.System).Client;
    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private readonly Dictionary<string, CancellationTokenSource> _backups = [];
    private readonly Dictionary<string, CancellationTokenSource> _logBackups = [];
    private readonly Dictionary<ulong, CancellationTokenSource> _imports = [];
    private readonly CancellationTokenSource _checks = new();
    private readonly HashSet<string> _divergedLocations = [];

    private IBackupClient Client =>
        _client ?? throw new InvalidOperationException("the node that runs PD has no client for backups");

    public static Props Props() => Akka.Actor.Props.Create(() => new BackupRunner());

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case StartBackup order:
                Start(order);
                break;
            case StopBackup order:
                _ = _backups.GetValueOrDefault(order.Name)?.CancelAsync();
                break;
            case BackupEnded ended:
                End(ended);
                break;
            case CheckLocation order:
                Check(order);
                break;
            case LocationChecked report:
                End(report);
                break;
            case RunLogBackup order:
                Start(order.LogBackupTask);
                break;
            case StopLogBackup order:
                _ = _logBackups.GetValueOrDefault(order.Name)?.CancelAsync();
                break;
            case FlushLogBackups order:
                _client?.FlushLogBackups(order.Timestamp);
                break;
            case LogBackupEnded ended:
                _logBackups.Remove(ended.Name);
                Context.Parent.Tell(ended);
                break;
            case FinishImport { Import: var import }:
                if (!_imports.ContainsKey(import.Id))
                    Finish(import);
                break;
            case ImportFinished { Import: var import, Failure: var failure }:
                _imports.Remove(import.Id);
                if (failure is null)
                    _log.ImportFinished(import.Id, import.State == ImportState.Committed ? "committed" : "aborted");
                else
                    _log.ImportNotFinished(import.Id, failure.Message);
                break;
            case ResponseHeader:
                // PD acknowledges a report.
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    // Cancel would run the work's continuations on this actor's thread.
    protected override void PostStop()
    {
        foreach (var work in _backups.Values.Concat(_logBackups.Values).Concat(_imports.Values).Append(_checks))
            _ = work.CancelAsync();
    }

    private void Start(StartBackup order)
    {
        _log.BackupStarted(order.Name, order.Spec.Location);
        var pd = Context.Parent;
        var self = Self;
        var stop = _backups[order.Name] = new CancellationTokenSource();
        Task.Run(() => new BackupAttempt(Client, order, stop.Token).RunAsync(Report))
            .PipeTo(
                Self,
                success: outcome => new BackupEnded(order.Name, outcome),
                failure: e => new BackupEnded(order.Name, new BackupRun { Error = e.Message })
            );

        void Report(BackupRunProgress progress) => pd.Tell(new BackupProgressed(order.Name, progress), self);
    }

    private void Start(LogBackupRecord task)
    {
        var name = task.Spec.Name;
        var last = task.Progress;
        var pd = Context.Parent;
        var self = Self;
        var stop = _logBackups[name] = new CancellationTokenSource();
        if (last.Error.Length == 0)
            _log.LogBackupStarted(name, task.Spec.Location);
        Task.Run(() => Client.RunLogBackupAsync(task, Report, stop.Token))
            .PipeTo(Self, failure: e => new LogBackupEnded(
                name,
                stop.IsCancellationRequested ? null : LogFirst(e.Message)
            ));

        void Report(LogBackupProgress progress)
        {
            if (progress.GapEnd > last.GapEnd)
                _log.LogBackupHasGap(name, progress.GapReason);
            LogFirst(progress.Error);
            pd.Tell(new LogBackupProgressed(name, last = progress), self);
        }

        string LogFirst(string error)
        {
            if (error.Length > 0 && last.Error.Length == 0)
                _log.LogBackupFailed(name, error);
            return error;
        }
    }

    private void End(BackupEnded ended)
    {
        var (name, outcome) = ended;
        var wasStopped = _backups.Remove(name, out var stop) && stop.IsCancellationRequested;
        if (outcome.IsComplete)
            _log.BackupCompleted(name, outcome.Keys, outcome.StoredBytes);
        else if (!wasStopped)
            _log.BackupFailed(name, outcome.Error);
        if (outcome is { IsComplete: true, Error.Length: > 0 })
            _log.BackupHasWarning(name, outcome.Error);
        Context.Parent.Tell(ended);
    }

    private void Check(CheckLocation order) =>
        Task.Run(() => Client.CheckAsync(order, _checks.Token))
            .PipeTo(Self, failure: e => new LocationChecked(
                order.Location,
                [],
                new() { Location = order.Location, Error = e.Message }
            ));

    private void End(LocationChecked report)
    {
        if (report.Status is { Diverged: [var first, ..] })
        {
            var isNew = _divergedLocations.Add(report.Location);
            if (isNew)
                _log.HistoriesDiverged(report.Location, first);
        }
        else if (report.Status is { Error: "" })
        {
            _divergedLocations.Remove(report.Location);
        }

        Context.Parent.Tell(report);
    }

    private void Finish(Import import)
    {
        var stop = _imports[import.Id] = new CancellationTokenSource();
        Task.Run(() => Client.FinishImportAsync(import, stop.Token))
            .PipeTo(Self, success: () => new ImportFinished(import, null), failure: e => new ImportFinished(import, e));
    }
}
