using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Data;

/// <summary>Points a user who has found no raw keys to transactional ones, and the other way round.</summary>
/// <param name="isTransactional">The kind of keys that the user has asked for.</param>
internal sealed class OtherKindHint(bool isTransactional)
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(5);

    /// <summary>Prints a message if the range has keys of the other kind.</summary>
    /// <param name="verb">The command that would show them.</param>
    public async Task PrintAsync(
        TikvClient client,
        KeyRange range,
        string verb,
        Output output,
        CancellationToken cancellation
    )
    {
        // Only this mode has both kinds.
        if (client.Admin.ApiVersion != Protocol.Kvrpcpb.APIVersion.V2)
            return;
        if (isTransactional)
            await NoKeyspaceHint.PrintAsync(client, keyspace: null, range, output, cancellation);
        var (kind, command) = isTransactional ? ("raw", "raw") : ("transactional", "txn");
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        deadline.CancelAfter(_timeout);
        try
        {
            using var snapshot = isTransactional ? null : await client.Transactions.SnapshotAsync(deadline.Token);
            var reader = (IKeyReader?)snapshot ?? client.Raw;
            var first = reader.ScanAsync(range.Start, range.End, new() { Limit = 1, KeysOnly = true }, deadline.Token);
            if (await first.AnyAsync(deadline.Token))
                output.Message($"tkv: only {kind} keys match; use 'tkv {command} {verb}'");
        }
        catch (Exception e) when (e is TikvException or OperationCanceledException)
        {
            // The command has its result, which keys that it didn't ask for must not turn into a failure.
            output.Message($"tkv: could not check whether {kind} keys match");
        }
    }
}
