using Akka.Actor;
using TiKvActors.ActorProtocol;
using TiKvActors.Protocol;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>The README's bank transfer by messages, as docs/concepts/transactions.md shows it.</summary>
internal static class ReadmeActor
{
    // begin
    public sealed class Transfer : ReceiveActor
    {
        public Transfer(ActorSelection txn, IActorRef caller)
        {
            var requests = new TxnRequests();
            Receive<ITxnSessionResponse>(response =>
            {
                requests.Observe(response);
                if (response.Error is not null || response is TxnCommitResponse or TxnRollbackResponse)
                    caller.Tell(response);
                else if (response is TxnBeginResponse)
                    txn.Tell(requests.Get("account:ada", "account:grace"), Self);
                else if (response is TxnGetResponse { Values: [var ada, var grace] })
                    txn.Tell(
                        Balance(ada) < 100 ? requests.Rollback() : requests.Put(Add(ada, -100), Add(grace, 100)),
                        Self
                    );
                else if (response is TxnPutResponse)
                    txn.Tell(requests.Commit(), Self);
            });
            txn.Tell(requests.Begin(), Self);
        }

        private static long Balance(TxnValue account) =>
            account.NotFound ? 0 : BitConverter.ToInt64(account.Value.Span);

        private static (RequestBytes, RequestBytes) Add(TxnValue account, long amount) =>
            (account.Key, BitConverter.GetBytes(Balance(account) + amount));
    }
    // end
}
