using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Tests;

/// <summary>The README's bank transfer by messages, as docs/concepts/transactions.md shows it.</summary>
internal static class ReadmeActor
{
    // begin
    public sealed class Transfer : ReceiveActor
    {
        public Transfer(ActorSelection txn, IActorRef caller)
        {
            var (ada, grace) = (ByteString.CopyFromUtf8("account:ada"), ByteString.CopyFromUtf8("account:grace"));
            Receive<ITxnSessionResponse>(
                r => r.Error is not null || r is TxnCommitResponse or TxnRollbackResponse, end => caller.Tell(end));
            Receive<TxnBeginResponse>(begun => txn.Tell(new TxnGetRequest { Session = begun.Session, Keys = { ada, grace } }, Self));
            Receive<TxnGetResponse>(read =>
            {
                var (from, to) = (BitConverter.ToInt64(read.Values[0].Value.Span), BitConverter.ToInt64(read.Values[1].Value.Span));
                ITxnSessionRequest next = from < 100
                    ? new TxnRollbackRequest { Session = read.Session }
                    : new TxnPutRequest { Session = read.Session, Values = { Pair(ada, from - 100), Pair(grace, to + 100) } };
                txn.Tell(next, Self);
            });
            Receive<TxnPutResponse>(put => txn.Tell(new TxnCommitRequest { Session = put.Session, Writes = 1 }, Self));
            txn.Tell(new TxnBeginRequest(), Self);
        }

        private static TxnValue Pair(ByteString key, long balance) =>
            new() { Key = key, Value = ByteString.CopyFrom(BitConverter.GetBytes(balance)) };
    }
    // end
}
