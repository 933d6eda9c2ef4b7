using TiKvActors.Client.Tables;
using TiKvActors.Persistence.Inspection;
using TiKvActors.Protocol;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>The journal and the persistence id that the parameters of a request name.</summary>
/// <param name="Id">Empty if the request has none.</param>
internal sealed record ConsoleJournal(string? Keyspace, string KeyPrefix, string Id)
{
    public static ConsoleJournal Of(Query query) =>
        new(
            query.Text("keyspace"),
            query.Text("prefix") ?? (query.Has("prefix") ? "" : StoredJournal.DefaultKeyPrefix),
            StoredJournal.ParseId(query.Text("id") ?? "")
        );

    /// <inheritdoc cref="ConsoleRequest.Client"/>
    /// <exception cref="HttpErrorException">There is no such keyspace, or it can't have a journal.</exception>
    public StoredJournal Open(ConsoleRequest consoleRequest, bool scansValues)
    {
        var keyspace = consoleRequest.Keys.Choose(Keyspace, KeyKind.Transactional, []).Keyspace;
        return new StoredJournal(consoleRequest.Client(keyspace, scansValues).Transactions, KeyPrefix);
    }

    /// <summary>Returns the URL of a page about an entity. Unlike other parameters, an empty prefix is kept.</summary>
    public string Url(string path, string id, params (string Name, object? Value)[] parameters) =>
        Query.Url(path, [("keyspace", Keyspace), ("id", StoredTable.Escape(id)), .. parameters])
        + $"&prefix={Uri.EscapeDataString(KeyPrefix)}";
}
