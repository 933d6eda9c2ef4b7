using Akka.Actor;
using TiKvActors.Client;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>The transfer of docs/coding/actor-messages.md.</summary>
internal static class ReadmeActor
{
    // begin
    public sealed record Account(string Id, long Balance);

    public sealed record Transfer(string From, string To, long Amount);

    public sealed class Teller : ReceiveActor
    {
        public static readonly TikvTable<Account, string> Accounts = new("account", account => account.Id);

        public Teller(ITikvClient tikv) =>
            Receive<Transfer>(transfer => tikv.Transactions.RunAsync(txn => MoveAsync(txn, transfer)).PipeTo(Sender));

        private static async Task<bool> MoveAsync(ITransaction txn, Transfer transfer)
        {
            if (await Accounts.GetAsync(txn, transfer.From) is not { } payer || payer.Balance < transfer.Amount)
                return false;
            await Accounts.PutAsync(txn, payer with { Balance = payer.Balance - transfer.Amount });
            var payee = await Accounts.GetAsync(txn, transfer.To) ?? new Account(transfer.To, 0);
            await Accounts.PutAsync(txn, payee with { Balance = payee.Balance + transfer.Amount });
            return true;
        }
    }
    // end
}
