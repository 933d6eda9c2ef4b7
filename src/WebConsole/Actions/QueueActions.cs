using TiKvActors.Client;
using TiKvActors.Client.Queues;
using TiKvActors.Client.Tables;
using TiKvActors.WebConsole.Cluster;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Actions;

/// <summary>The actions on queues. Each takes the parameters <c>keyspace</c> and <c>name</c>.</summary>
internal static class QueueActions
{
    private const string Until = "until";

    public static Task<ConsoleAction> PauseAsync(ConsoleRequest consoleRequest) =>
        SetPausedAsync(consoleRequest, "Pause", "No worker starts a job until you resume. Running jobs go on.", true);

    public static Task<ConsoleAction> ResumeAsync(ConsoleRequest consoleRequest) =>
        SetPausedAsync(consoleRequest, "Resume", "Workers start the jobs that are due.", false);

    /// <summary>Takes the <c>id</c> of a dead letter, or none for all.</summary>
    public static async Task<ConsoleAction> RetryAsync(ConsoleRequest consoleRequest)
    {
        var queue = await ConsoleQueue.FindAsync(consoleRequest);
        var id = consoleRequest.Query.Text("id");
        var control = await ControlAsync(consoleRequest, queue);
        return new ConsoleAction(
            $"Retry {(id is null ? "all dead letters" : "a dead letter")} of {queue}",
            [
                $"{(id is null ? "Each one" : $"Job {StoredTable.Escape(id)}")} is due at once, with all its attempts, "
                    + "unless another job waits under its id.",
            ],
            async () =>
            {
                var count = await control.RetryAsync(id);
                if (count == 0 && id is not null)
                    throw Gone("It is no longer a dead letter, or a later job waits under its id.");
                return $"Retried {Format.Count(count, "job")}.";
            }
        )
        {
            Scope = ScopeOf(control),
        };
    }

    /// <summary>Takes the <c>id</c> and the <c>state</c> of a job, or neither for all dead letters.</summary>
    public static async Task<ConsoleAction> DiscardAsync(ConsoleRequest consoleRequest)
    {
        var queue = await ConsoleQueue.FindAsync(consoleRequest);
        var id = consoleRequest.Query.Text("id");
        var state = id is null ? JobState.Dead : consoleRequest.Query.Choice<JobState>("state") ?? JobState.Dead;
        var control = await ControlAsync(consoleRequest, queue);
        return new ConsoleAction(
            $"Discard {(id is null ? "all dead letters" : "a job")} of {queue}",
            [
                $"{(id is null ? "Each one" : $"Job {StoredTable.Escape(id)}")} is deleted, and never runs again."
                    + (
                        state == JobState.Dead ? "" : $" If its id has two jobs, only the {Format.Words(state)} one is."
                    ),
            ],
            async () =>
            {
                var count = await control.DiscardAsync(id, state);
                if (count == 0 && id is not null)
                    throw Gone($"The job is no longer {Format.Words(state)}.");
                return $"Discarded {Format.Count(count, "job")}.";
            }
        )
        {
            IsDestructive = true,
            Scope = ScopeOf(control),
            Warnings = (id, state) switch
            {
                (null, _) => [await DescribeLossAsync(control)],
                (_, JobState.Running) => ["Its handler runs on until its worker notices."],
                _ => [],
            },
        };
    }

    /// <summary>Returns a control for the dead letters that existed when the dialog was opened.</summary>
    private static async Task<QueueControl> ControlAsync(ConsoleRequest consoleRequest, ConsoleQueue queue) =>
        consoleRequest.Query.Number(Until, max: (ulong)DateTimeOffset.MaxValue.UtcTicks - 1) is { } ticks
            ? queue.ControlUntil(new DateTimeOffset((long)ticks, TimeSpan.Zero))
            : await queue.Control.LimitToPresentAsync();

    private static (string, object?)[] ScopeOf(QueueControl control) => [(Until, control.Until?.UtcTicks)];

    private static async Task<string> DescribeLossAsync(QueueControl control)
    {
        var count = await control.CountDeadLettersAsync();
        return $"This deletes {QueueSummary.TextOf(count)} dead letter{(count == 1 ? "" : "s")}. Later ones stay.";
    }

    private static HttpErrorException Gone(string reason) =>
        HttpErrorException.NotFound($"Nothing has changed. {reason}");

    private static async Task<ConsoleAction> SetPausedAsync(
        ConsoleRequest consoleRequest,
        string verb,
        string effect,
        bool isPaused
    )
    {
        var queue = await ConsoleQueue.FindAsync(consoleRequest);
        return new ConsoleAction($"{verb} {queue}", [effect], async () =>
        {
            await queue.Control.SetPausedAsync(isPaused);
            return isPaused ? "The queue is paused." : "The queue is active.";
        });
    }
}
