using TiKvActors.Client;
using TiKvActors.Client.Tables;
using TiKvActors.WebConsole.Cluster;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Actions;

/// <summary>The actions on queues. Each takes the parameters <c>keyspace</c> and <c>name</c>.</summary>
internal static class QueueActions
{
    public static Task<ConsoleAction> PauseAsync(ConsoleRequest consoleRequest) =>
        SetPausedAsync(consoleRequest, "Pause", "No worker starts a job until you resume. Running jobs go on.", true);

    public static Task<ConsoleAction> ResumeAsync(ConsoleRequest consoleRequest) =>
        SetPausedAsync(consoleRequest, "Resume", "Workers start the jobs that are due.", false);

    /// <summary>Takes the <c>id</c> of a dead letter, or none for all.</summary>
    public static async Task<ConsoleAction> RetryAsync(ConsoleRequest consoleRequest)
    {
        var queue = await ConsoleQueue.FindAsync(consoleRequest);
        var id = consoleRequest.Query.Text("id");
        var control = queue.Control;
        return new ConsoleAction(
            $"Retry {(id is null ? "all dead letters" : "a dead letter")} of {queue}",
            [$"{(id is null ? "Each one" : $"Job {StoredTable.Escape(id)}")} is due at once, with all its attempts."],
            async () =>
            {
                var count = await control.RetryAsync(id);
                if (count == 0 && id is not null)
                    throw Gone("It is no longer a dead letter, or a later job waits under its id.");
                return $"Retried {Format.Count(count, "job")}.";
            }
        );
    }

    /// <summary>Takes the <c>id</c> and the <c>state</c> of a job, or neither for all dead letters.</summary>
    public static async Task<ConsoleAction> DiscardAsync(ConsoleRequest consoleRequest)
    {
        var queue = await ConsoleQueue.FindAsync(consoleRequest);
        var id = consoleRequest.Query.Text("id");
        var state = id is null ? JobState.Dead : consoleRequest.Query.Choice<JobState>("state") ?? JobState.Dead;
        var control = queue.Control;
        return new ConsoleAction(
            $"Discard {(id is null ? "all dead letters" : "a job")} of {queue}",
            [$"{(id is null ? "Each one" : $"Job {StoredTable.Escape(id)}")} is deleted, and never runs again."],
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
            Warnings = state == JobState.Running ? ["Its handler runs on until its worker notices."] : [],
        };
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
