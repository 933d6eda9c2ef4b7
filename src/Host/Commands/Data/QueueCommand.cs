using System.CommandLine;
using System.Text.Json;
using TiKvActors.Client;
using TiKvActors.Client.Queues;
using TiKvActors.Client.Tables;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Host.Commands.Data;

/// <summary>The commands <c>tkv queue …</c>, which show and change the queues of the .NET client.</summary>
internal static class QueueCommand
{
    private const int MaxCellChars = 80;

    private static readonly CommonOptions _common = new();
    private static readonly Argument<string> _queue = new("QUEUE") { Description = "Name of the queue" };
    private static readonly Argument<string?> _id = new("ID")
    {
        Description = "Id of the job",
        Arity = ArgumentArity.ZeroOrOne,
    };
    private static readonly Option<bool> _all = new("--all") { Description = "All dead letters, instead of an ID" };

    private static readonly Option<string> _state = new Option<string>("--state")
    {
        Description = "The state of the jobs; waiting ones are the backlog and the scheduled jobs",
        DefaultValueFactory = _ => EnumNames.Of(JobState.Dead),
    }.AcceptOnlyFromAmong([.. Enum.GetValues<JobState>().Select(EnumNames.Of)]);

    private delegate Task QueueAction(Target target, ParseResult parsed, Output output);

    public static Command Create()
    {
        var command = new Command("queue", "Show and change the job queues of .NET programs\n\nExample: tkv queue list")
        {
            List(),
            Jobs(),
            Retry(),
            Discard(),
            SetPaused("pause", "Keep all workers from starting jobs; running ones go on", isPaused: true),
            SetPaused("resume", "Let workers start jobs again, after a pause or a restore", isPaused: false),
        };
        _common.AddWithKeyspaceTo(command);
        return command;
    }

    private static Command List()
    {
        var command = new Command(
            "list",
            "List the queues, with the numbers of their jobs\n\n"
                + "The backlog is the jobs that are due, and wait for a worker. Large counts stop early.\n\n"
                + "Example: tkv queue list --keyspace shop"
        );
        return _common.WithClient(command, async (client, _, output, cancellation) =>
        {
            var queues = await QueueSummary.ListAsync(client.Transactions, cancellation);
            string[] columns =
            [
                "queue",
                "state",
                "backlog",
                "due for",
                "running",
                "scheduled",
                "blocked",
                "dead letters",
            ];
            if (output.Json)
                queues.ForEach(queue => output.JsonObject(json => WriteProperties(json, queue)));
            else if (queues.Count == 0)
                output.Message("there are no queues here; --keyspace chooses another keyspace");
            else
                output.Table(columns, queues.Select(RowOf));
            foreach (var problem in queues.Select(queue => queue.Problem).OfType<string>())
                output.Message($"warning: {problem}");
        });
    }

    private static string[] RowOf(QueueSummary queue) =>
        queue.Status?.AsListed() is not { } status
            ? [StoredTable.Escape(queue.Name), "unreadable"]
            :
            [
                StoredTable.Escape(queue.Name),
                status.IsPaused ? "paused" : "active",
                QueueSummary.TextOf(status.Backlog),
                status.OldestDue is { } age ? $"{(long)age.TotalSeconds} s" : "",
                QueueSummary.TextOfRunning(status),
                .. new[] { status.Scheduled, status.Blocked, status.DeadLetters }.Select(QueueSummary.TextOf),
            ];

    private static void WriteProperties(Utf8JsonWriter json, QueueSummary queue)
    {
        json.WriteString("name", queue.Name);
        json.WriteString("problem", queue.Problem);
        if (queue.Status is not { } status)
            return;
        json.WriteBoolean("paused", status.IsPaused);
        json.WriteNumber("backlog", status.Backlog);
        json.WriteNumber("backlogOfDeadWorkers", status.Abandoned);
        json.WriteNumber("oldestDueMs", (long)(status.OldestDue?.TotalMilliseconds ?? 0));
        json.WriteNumber("running", status.Running);
        json.WriteNumber("oldestRunningMs", (long)(status.OldestRunning?.TotalMilliseconds ?? 0));
        json.WriteNumber("scheduled", status.Scheduled);
        json.WriteNumber("blocked", status.Blocked);
        json.WriteNumber("deadLetters", status.DeadLetters);
    }

    private static Command Jobs()
    {
        var limit = NumberOptions.Option("--limit", "The most jobs to print", 100, 1, int.MaxValue - 1);
        var command = new Command(
            "jobs",
            "List a queue's dead letters, or its jobs in another state, oldest first\n\n"
                + "The time is when a job has failed, has started, or is due. --json prints whole jobs and errors.\n\n"
                + "Example: tkv queue jobs mail --state waiting"
        )
        {
            _state,
            limit,
        };
        return WithQueue(command, async (target, parsed, output) =>
        {
            var (client, queue, cancellation) = target;
            var timeline = (await client.GetClockAsync(cancellation)).Timeline;
            var options = new ScanOptions { Limit = parsed.GetValue(limit) + 1 };
            var rows = new List<string[]>();
            var count = 0;
            await foreach (
                var job in queue.Reader.ScanAsync(client.Transactions, StateOf(parsed), options, cancellation)
            )
            {
                var time = Timeline.TextOf(job.TimeOn(timeline));
                count++;
                if (count == options.Limit)
                    output.Message("there are more jobs: raise --limit");
                else if (output.Json)
                    output.JsonObject(json => WriteProperties(json, job, time));
                else
                    rows.Add(RowOf(job, time));
            }

            if (count == 0)
                output.Message($"there are no {parsed.GetValue(_state)} jobs; --state chooses others");
            else if (!output.Json)
                output.Table(["id", "sequence", "time", "attempts", "job", "last error"], rows);
        });
    }

    private static string[] RowOf(JobRecord job, string time) =>
        [
            StoredTable.Escape(job.Id),
            StoredTable.Escape(job.Sequence ?? ""),
            time,
            $"{job.Attempts}",
            Shorten(KeyText.Escape(job.Value.AsSpan(0, Math.Min(job.Value.Length, 4 * MaxCellChars)))),
            StoredTable.Escape(job.ErrorSummary),
        ];

    private static string Shorten(string text) => text.Length > MaxCellChars ? $"{text[..MaxCellChars]}…" : text;

    private static void WriteProperties(Utf8JsonWriter json, JobRecord job, string time)
    {
        json.WriteString("id", job.Id);
        json.WriteString("time", time);
        json.WriteNumber("attempts", job.Attempts);
        json.WriteString("sequence", job.Sequence);
        json.WriteString("error", job.Error);
        if (StoredRecords.TryParse(job.Value) is { } value)
        {
            json.WritePropertyName("job");
            value.WriteTo(json);
        }
        else
            json.WriteBase64String("jobBase64", job.Value);
    }

    private static Command Retry()
    {
        var command = new Command(
            "retry",
            "Let dead letters run again, with all their attempts\n\nExample: tkv queue retry mail --all"
        );
        WithQueue(command, async (target, parsed, output) =>
        {
            var id = IdOf(parsed);
            var count = await target.Control.RetryAsync(id);
            if (count == 0 && id is not null)
                throw new CommandException(
                    ExitCode.NotFound,
                    "no dead letter has this id, or a later job waits under it"
                );
            Report(output, "retried", count);
        });
        command.Add(_id);
        command.Add(_all);
        return command;
    }

    private static Command Discard()
    {
        var command = new Command(
            "discard",
            "Delete dead letters, or one job in another state\n\n"
                + "Example: tkv queue discard mail cart-ada --state waiting"
        )
        {
            _state,
            Confirmation.Yes,
        };
        WithQueue(command, async (target, parsed, output) =>
        {
            var id = IdOf(parsed);
            if (id is null && StateOf(parsed) != JobState.Dead)
                throw new CommandException(ExitCode.BadUsage, "--all discards only dead letters");
            var jobs = id is null ? "All dead letters are" : $"Job {StoredTable.Escape(id)} is";
            var control = await target.Control.LimitToPresentAsync();
            await Confirmation.RequireAsync(parsed, output, $"{jobs} lost for good.", target.Cancellation);
            var count = await control.DiscardAsync(id, StateOf(parsed));
            if (count == 0 && id is not null)
                throw new CommandException(
                    ExitCode.NotFound,
                    $"no {parsed.GetValue(_state)} job has this id; --state chooses another state"
                );
            Report(output, "discarded", count);
        });
        command.Add(_id);
        command.Add(_all);
        return command;
    }

    private static Command SetPaused(string name, string description, bool isPaused) =>
        WithQueue(new Command(name, $"{description}\n\nExample: tkv queue {name} mail"), async (target, _, output) =>
        {
            await target.Control.SetPausedAsync(isPaused);
            if (output.Json)
                output.JsonObject(json => json.WriteBoolean("paused", isPaused));
            else
                output.Line($"queue {StoredTable.Escape(target.Queue.Name)} is {(isPaused ? "paused" : "active")}");
        });

    private static void Report(Output output, string outcome, long count)
    {
        if (output.Json)
            output.JsonObject(json => json.WriteNumber(outcome, count));
        else
            output.Line($"{outcome} {count} {(count == 1 ? "job" : "jobs")}");
    }

    private static JobState StateOf(ParseResult parsed) => EnumNames.Parse<JobState>(parsed.GetValue(_state));

    /// <returns>Null for all dead letters.</returns>
    private static string? IdOf(ParseResult parsed) =>
        (parsed.GetValue(_id) is null) == parsed.GetValue(_all)
            ? parsed.GetValue(_id)
            : throw new CommandException(ExitCode.BadUsage, "give either an ID or --all");

    private static Command WithQueue(Command command, QueueAction run)
    {
        command.Add(_queue);
        return _common.WithClient(command, async (client, parsed, output, cancellation) =>
        {
            var name = parsed.GetRequiredValue(_queue);
            var queue = await QueueSummary.FindAsync(client.Transactions, name, cancellation)
                ?? throw new CommandException(ExitCode.NotFound, $"no such queue: {StoredTable.Escape(name)}");
            await run(new Target(client, queue, cancellation), parsed, output);
        });
    }

    private sealed record Target(TikvClient Client, QueueStore Queue, CancellationToken Cancellation)
    {
        public QueueControl Control => new(Queue, Client.Transactions, Cancellation);
    }
}
