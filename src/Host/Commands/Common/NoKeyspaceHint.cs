using TiKvActors.Backup;
using TiKvActors.Backup.Cluster;
using TiKvActors.Client;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Common;

/// <summary>Points a user who looks in the keyspace DEFAULT to the keys of clients without a keyspace.</summary>
internal static class NoKeyspaceHint
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(5);

    /// <summary>Prints a message if only such clients have transactional keys in the range.</summary>
    /// <param name="keyspace">The keyspace that the user has named; null for the client's.</param>
    public static Task PrintAsync(
        TikvClient client,
        string? keyspace,
        KeyRange range,
        Output output,
        CancellationToken cancellation
    )
    {
        keyspace ??= client.Connection.Environment.Options.Keyspace;
        return PrintIfAsync(
            client,
            range,
            output,
            $"tkv: {KeysWithoutKeyspace.Hint}",
            (keys, now, token) => keys.AreOverlookedAsync(keyspace, KeyKinds.Transactional, [now], token),
            cancellation
        );
    }

    /// <summary>Prints a warning if such clients have keys in the range, or had some at an earlier timestamp.</summary>
    public static Task WarnIfLeftOutAsync(
        TikvClient client,
        KeyRange range,
        ulong earlier,
        Output output,
        CancellationToken cancellation
    ) =>
        PrintIfAsync(
            client,
            range,
            output,
            KeysWithoutKeyspace.LeftOut,
            (keys, now, token) =>
                keys.AreLeftOutAsync(client.Connection.Environment.Options.Keyspace, [now, earlier], token),
            cancellation
        );

    private static async Task PrintIfAsync(
        TikvClient client,
        KeyRange range,
        Output output,
        string message,
        Func<KeysWithoutKeyspace, ulong, CancellationToken, Task<bool>> applies,
        CancellationToken cancellation
    )
    {
        var cluster = new BulkClient(client);
        var outside = new KeysWithoutKeyspace(cluster, range.Start, range.End);
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        deadline.CancelAfter(_timeout);
        try
        {
            var now = await cluster.TimestampAsync(deadline.Token);
            if (await applies(outside, now, deadline.Token))
                output.Message(message);
        }
        catch (PermissionDeniedException)
        {
            // Only administrators may use such keys.
        }
        catch (Exception e) when (e is TikvException or OperationCanceledException)
        {
            output.Message("tkv: could not check whether keys without a keyspace match");
        }
    }
}
