using System.Collections.Concurrent;
using System.Globalization;
using System.Text;

namespace TiKvActors.Stress.Check;

/// <summary>The operations of a key that are not linearizable, or could not be decided.</summary>
internal sealed record KeyFinding(
    string Key,
    RegisterVerdict Verdict,
    int Operations,
    IReadOnlyList<RegisterOperation> CounterExample
)
{
    /// <summary>
    /// Describes the operations, with times in milliseconds since <paramref name="start"/> (nanoseconds).
    /// </summary>
    public string Describe(long start)
    {
        if (Verdict == RegisterVerdict.Undecided)
            return $"key \"{Key}\" is undecided: its {Operations} operations have too many possible orders to check";
        var text = new StringBuilder(
            $"key \"{Key}\" is not linearizable. "
                + $"No order explains these {CounterExample.Count} of its {Operations} operations:\n"
        );
        text.Append("     invoked ms  completed ms\n");
        foreach (var operation in CounterExample)
        {
            var completed =
                operation.Completed == RegisterOperation.Never ? "never" : Milliseconds(operation.Completed - start);
            text.Append(
                CultureInfo.InvariantCulture,
                $"  {Milliseconds(operation.Invoked - start), 13} {completed, 13}  {operation.Name}\n"
            );
        }

        return text.ToString().TrimEnd('\n');
    }

    private static string Milliseconds(long nanoseconds) =>
        (nanoseconds / 1e6).ToString("0.000", CultureInfo.InvariantCulture);
}

/// <param name="Findings">Sorted by key. Empty if the history is linearizable.</param>
/// <param name="Start">The time of the first invocation; 0 if none.</param>
internal sealed record HistoryVerdict(int Operations, int Keys, IReadOnlyList<KeyFinding> Findings, long Start)
{
    public bool IsLinearizable => Findings.Count == 0;

    /// <summary>The anomaly of those with snapshot isolation; null if they could have run sequentially.</summary>
    public IsolationFinding? Isolation { get; init; }

    /// <summary>The anomaly of the transactions that must be serializable; null if they are.</summary>
    public IsolationFinding? Serializability { get; init; }

    /// <summary>A description of a transaction that found a wrong sum over all accounts; null if none.</summary>
    public string? MissingMoney { get; init; }

    public bool IsIsolated =>
        Isolation is null or { IsAllowed: true } && Serializability is null && MissingMoney is null;
}

/// <summary>
/// Checks whether the operations on each key of a history are linearizable; every key is absent at first. If each
/// single key is linearizable, all of them together are. For calls with several keys, nothing more is checked.
/// Transactions use their own keys, and must keep their isolation level. Pure.
/// </summary>
internal static class HistoryChecker
{
    public static HistoryVerdict Check(IReadOnlyList<HistoryOperation> history)
    {
        var keys = HistorySplitter.Split(history.Where(o => o.Kind != HistoryKind.Transaction));
        var transactions = history.Where(o => o.Kind == HistoryKind.Transaction).ToList();
        var findings = new ConcurrentBag<KeyFinding>();
        Parallel.ForEach(keys, key =>
        {
            if (Find(key.Key, key.Value) is { } finding)
                findings.Add(finding);
        });
        return new HistoryVerdict(
            history.Count,
            keys.Count + transactions.SelectMany(t => t.Keys).Distinct().Count(),
            [.. findings.OrderBy(f => f.Key, StringComparer.Ordinal)],
            history.Count == 0 ? 0 : history.Min(o => o.Invoked)
        )
        {
            Isolation = CheckIsolation(transactions.Where(t => !t.IsSerializable)),
            Serializability = CheckIsolation(transactions.Where(t => t.IsSerializable)),
            MissingMoney = Accounts.FindMissingMoney(transactions.FindAll(t => !t.IsSerializable)),
        };
    }

    private static IsolationFinding? CheckIsolation(IEnumerable<HistoryOperation> transactions) =>
        IsolationChecker.Check([.. transactions.Where(t => t.Values.Count == t.Keys.Count).Select(ToTransaction)]);

    private static CheckedTransaction ToTransaction(HistoryOperation call) =>
        new(
            call.Name,
            call.Outcome,
            [
                .. call.Keys.Zip(call.Values, (key, value) =>
                    new TxnRead(key, value is null ? [] : [value], call.IsLocked)
                ),
            ],
            [
                .. call
                    .Keys.Zip(call.Written)
                    .Where(w => w.Second is not null)
                    .Select(w => new TxnWrite(w.First, w.Second!)),
            ]
        )
        {
            Began = call.Began,
            Ended = call.Outcome == HistoryOutcome.Ok ? call.Completed : RegisterOperation.Never,
        };

    /// <returns>Null if the operations are linearizable.</returns>
    public static KeyFinding? Find(string key, IReadOnlyList<RegisterOperation> operations)
    {
        var result = RegisterChecker.Check(operations);
        return result.Verdict switch
        {
            RegisterVerdict.Linearizable => null,
            RegisterVerdict.Undecided => new KeyFinding(key, result.Verdict, operations.Count, []),
            _ => new KeyFinding(
                key,
                result.Verdict,
                operations.Count,
                CounterExample.Minimize(operations, result.FailedAt)
            ),
        };
    }
}
