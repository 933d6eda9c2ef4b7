using System.Runtime.CompilerServices;
using Akka.Actor;
using TiKvActors.Actors.Gateway;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Tests.Gateway;

public sealed class UnaryResponderTests
{
    [Fact]
    public void Answered_request_does_not_keep_its_response_alive()
    {
        using var account = new ResponseQuota(1 << 20).OpenAccount();
        var (responder, response) = AnswerAnAsk(account);
        GC.Collect();
        Assert.False(response.IsAlive);
        GC.KeepAlive(responder);
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private static (UnaryResponder, WeakReference) AnswerAnAsk(ResponseQuota.Account account)
    {
        var requester = new Requester();
        var responder = new UnaryResponder(requester, new ResponseMemory(account, IsMetered: true));
        responder.Respond(new RawScanResponse());
        return (responder, new WeakReference(Assert.IsType<RawScanResponse>(requester.Response)));
    }

    /// <summary>Keeps its response, as the sender of an Ask does.</summary>
    private sealed class Requester : MinimalActorRef
    {
        public object? Response { get; private set; }

        public override ActorPath Path { get; } = new RootActorPath(Address.AllSystems) / "asker";

        public override IActorRefProvider Provider => throw new NotSupportedException();

        protected override void TellInternal(object message, IActorRef sender) => Response = message;
    }
}
