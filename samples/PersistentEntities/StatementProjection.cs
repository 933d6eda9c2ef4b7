using Akka.Persistence.Query;
using TiKvActors.Client;
using TiKvActors.Persistence;

internal sealed record Statement(string Account, int[] Amounts);

/// <summary>Appends each deposit to its account's statement, exactly once.</summary>
internal sealed class StatementProjection : IProjectionHandler
{
    public static readonly TikvTable<Statement, string> Statements = new("statement", s => s.Account);

    public async Task HandleAsync(ITransaction transaction, EventEnvelope envelope, CancellationToken cancellationToken)
    {
        var old = await Statements.GetAsync(transaction, envelope.PersistenceId, cancellationToken);
        int[] amounts = [.. old?.Amounts ?? [], ((Deposited)envelope.Event).Amount];
        await Statements.PutAsync(transaction, new Statement(envelope.PersistenceId, amounts), cancellationToken);
    }

    public async Task<int> ClearAsync(ITransaction transaction, CancellationToken cancellationToken)
    {
        var page = await Statements.PageAsync(transaction, cancellationToken: cancellationToken);
        await Statements.BatchDeleteAsync(transaction, page.Items.Select(Statements.KeyOf), cancellationToken);
        return page.Items.Count;
    }
}
