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
    public static async Task PrintAsync(
        TikvClient client,
        string? keyspace,
        KeyRange range,
        Output output,
        CancellationToken cancellation
    )
    {
        keyspace ??= client.Cluster.Environment.Options.Keyspace;
        var cluster = new BulkClient(client);
        var outside = new KeysWithoutKeyspace(cluster, range.Start, range.End);
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        deadline.CancelAfter(_timeout);
        try
        {
            var now = await cluster.TimestampAsync(deadline.Token);
            if (await outside.AreOverlookedAsync(keyspace, KeyKinds.Transactional, [now], deadline.Token))
                output.Message($"tkv: {KeysWithoutKeyspace.Hint}");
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
