using TiKvActors.Client;
using TiKvActors.Client.Queues;
using TiKvActors.Client.Tables;
using TiKvActors.Protocol;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Cluster;

/// <summary>The queue that the parameters <c>keyspace</c> and <c>name</c> of a request name.</summary>
internal sealed record ConsoleQueue(string? Keyspace, QueueStore Store, ITransactionClient Transactions)
{
    /// <summary>Its changes go on if the browser leaves.</summary>
    public QueueControl Control => ControlUntil(null);

    /// <inheritdoc cref="QueueControl.Until"/>
    public QueueControl ControlUntil(DateTimeOffset? until) =>
        new(Store, Transactions, CancellationToken.None) { Until = until };

    public static (string? Keyspace, string Name) ReadQuery(Query query) =>
        (query.Text("keyspace"), query.Text("name") ?? throw Query.Missing("name"));

    /// <exception cref="HttpErrorException">PD is unavailable, or there is no such queue.</exception>
    public static async Task<ConsoleQueue> FindAsync(ConsoleRequest consoleRequest)
    {
        var (given, name) = ReadQuery(consoleRequest.Query);
        consoleRequest.RequirePd("A queue");
        var keyspace = consoleRequest.Keys.Choose(given, KeyKind.Transactional, []).Keyspace;
        var transactions = consoleRequest.Client(keyspace).Transactions;
        var store = await QueueSummary.FindAsync(transactions, name, consoleRequest.Cancellation)
            ?? throw HttpErrorException.NotFound($"There is no queue {StoredTable.Escape(name)}.");
        return new ConsoleQueue(keyspace, store, transactions);
    }

    /// <summary>Returns the URL of one of its pages or actions.</summary>
    public string Url(string path, params (string Name, object? Value)[] parameters) =>
        Query.Url(path, [("keyspace", Keyspace), ("name", Store.Name), .. parameters]);

    public override string ToString() =>
        $"queue {StoredTable.Escape(Store.Name)}{(Keyspace is null or "DEFAULT" ? "" : $" in keyspace {Keyspace}")}";
}
