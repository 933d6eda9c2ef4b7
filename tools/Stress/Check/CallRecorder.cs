using System.Text.Json;
using TiKvActors.Client;

namespace TiKvActors.Stress.Check;

/// <summary>Makes the calls of one client and records them in a history. Thread-safe.</summary>
/// <param name="number">The number of the client.</param>
internal sealed class CallRecorder(HistoryWriter history, int number)
{
    public Task RunAsync(HistoryKind kind, Action<Utf8JsonWriter> invocation, Func<Task> call) =>
        RunAsync(
            kind,
            invocation,
            async () =>
            {
                await call();
                return true;
            },
            (_, _) => { }
        );

    public async Task<T> RunAsync<T>(
        HistoryKind kind,
        Action<Utf8JsonWriter> invocation,
        Func<Task<T>> call,
        Action<Utf8JsonWriter, T> result
    )
    {
        var operation = history.Invoke(number, kind, invocation);
        T response;
        try
        {
            response = await call();
        }
        catch (Exception e)
        {
            var error = $"{e.GetType().Name}: {e.Message}";
            history.Complete(operation, HistoryWriter.Now, OutcomeOf(e), json => json.WriteString("error", error));
            throw;
        }

        history.Complete(operation, HistoryWriter.Now, HistoryOutcome.Ok, json => result(json, response));
        return response;
    }

    /// <summary>Returns Failed only if the client guarantees that the call had no effect.</summary>
    private static HistoryOutcome OutcomeOf(Exception failure) =>
        failure switch
        {
            UndeterminedException => HistoryOutcome.Unknown,
            TikvException or OperationCanceledException => HistoryOutcome.Failed,
            _ => HistoryOutcome.Unknown,
        };
}
