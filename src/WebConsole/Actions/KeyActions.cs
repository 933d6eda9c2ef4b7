using System.Text;
using Microsoft.AspNetCore.Http;
using TiKvActors.Client.Tables;
using TiKvActors.Protocol;
using TiKvActors.WebConsole.Cluster;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Actions;

/// <summary>The actions on keys. Each takes the parameters <c>keyspace</c>, <c>kind</c> and <c>key</c>.</summary>
internal static class KeyActions
{
    public static Task<ConsoleAction> PutAsync(ConsoleRequest consoleRequest)
    {
        var key = Find(consoleRequest);
        var value = ReadValue(consoleRequest.Query);
        var client = consoleRequest.Client(key.Keyspace);
        return Task.FromResult(
            new ConsoleAction(
                $"Write a {Describe(key)}",
                [
                    $"The key {Format.Preview(key.Key)} gets "
                        + (
                            value.Length == 0
                                ? "an empty value."
                                : $"a value of {Format.Count(value.Length, "byte")}: {Format.Value(value)}"
                        ),
                    key.Kind == KeyKind.Raw
                        ? "If it has a value, that value and its TTL are lost."
                        : "If it has a value, that value is replaced. The write is a transaction of its own.",
                ],
                async () =>
                {
                    await (
                        key.Kind == KeyKind.Raw
                            ? client.Raw.PutAsync(key.Key, value)
                            : client.Transactions.RunAsync(own => own.PutAsync(key.Key, value))
                    );
                    return "The value is stored.";
                }
            )
            {
                IsDestructive = true,
                Warnings = CheckWrite(consoleRequest, key),
            }
        );
    }

    public static Task<ConsoleAction> DeleteAsync(ConsoleRequest consoleRequest)
    {
        var key = Find(consoleRequest);
        var client = consoleRequest.Client(key.Keyspace);
        return Task.FromResult(
            new ConsoleAction(
                $"Delete a {Describe(key)}",
                [$"The key {Format.Preview(key.Key)} is deleted."],
                async () =>
                {
                    await (
                        key.Kind == KeyKind.Raw
                            ? client.Raw.DeleteAsync(key.Key)
                            : client.Transactions.RunAsync(own => own.DeleteAsync(key.Key))
                    );
                    return "The key is deleted.";
                }
            )
            {
                IsDestructive = true,
                Warnings = CheckWrite(consoleRequest, key),
            }
        );
    }

    /// <exception cref="HttpErrorException">PD is unavailable, or the parameters name no possible key.</exception>
    public static UserKey Find(ConsoleRequest consoleRequest)
    {
        var query = consoleRequest.Query;
        var keyspace = query.Text("keyspace");
        var kind = query.Choice<KeyKind>("kind");
        var key = query.Bytes("key");
        if (RequestLimits.CheckKey(key ?? throw Query.Missing("key")) is { } error)
            throw new HttpErrorException(Format.Sentence(error));
        consoleRequest.RequirePd("This action");
        return consoleRequest.Keys.Choose(keyspace, kind, key);
    }

    /// <summary>Returns what else follows if a key is written, deleted or split at.</summary>
    public static IReadOnlyList<string> WarningsFor(ConsoleRequest consoleRequest, UserKey key) =>
        consoleRequest.Keys is { HasKeyspaces: false, Kinds.Count: > 1 }
            ? [$"This is the cluster's first write, so it will have only {Format.Words(key.Kind)} keys permanently."]
            : [];

    public static bool IsForced(Query query) => query.Text("force") == "yes";

    /// <inheritdoc cref="StoredTable.DirectWriteError"/>
    public static string? DirectWriteError(UserKey key) =>
        key.Kind != KeyKind.Raw && StoredTable.DirectWriteError(key.Key) is { } error ? Format.Sentence(error) : null;

    /// <summary>Reads a value as it was typed, unless the user has asked for escapes.</summary>
    private static byte[] ReadValue(Query query)
    {
        if (!query.Has("value"))
            throw Query.Missing("value");
        return query.Text("escaped") == "yes"
            ? query.Bytes("value") ?? []
            : Encoding.UTF8.GetBytes(query.Text("value") ?? "");
    }

    /// <returns>The warnings for a write or a deletion.</returns>
    /// <exception cref="HttpErrorException">The key belongs to a table, and the action is not forced.</exception>
    private static IReadOnlyList<string> CheckWrite(ConsoleRequest consoleRequest, UserKey key)
    {
        var isForced = IsForced(consoleRequest.Query);
        if (DirectWriteError(key) is not { } error)
            return WarningsFor(consoleRequest, key);
        return isForced
            ? ["This change bypasses the key's table, and can break its indexes and references: verify them."]
            : throw new HttpErrorException(error, StatusCodes.Status409Conflict);
    }

    private static string Describe(UserKey key) =>
        $"{Format.Words(key.Kind)} key{(key.Keyspace is null ? "" : $" in keyspace {key.Keyspace}")}";
}
