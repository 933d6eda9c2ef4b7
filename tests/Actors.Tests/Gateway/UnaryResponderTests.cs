using System.Runtime.CompilerServices;
using Akka.Actor;
using TiKvActors.Actors.Gateway;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Tests.Gateway;

public sealed class UnaryResponderTests
{
    [Fact]
    public void Request_that_is_answered_reserves_nothing()
    {
        var quota = new ResponseQuota(1 << 20);
        var memory = new ResponseMemory(quota.OpenAccount(), IsMetered: true, Producer: quota.OpenAccount());
        var responder = new UnaryResponder(ActorRefs.Nobody, memory);

        responder.Respond(new PessimisticLockResponse());

        Assert.False(responder.TryReserve(10_000));
        Assert.Equal(0, quota.Bytes);
    }

    [Fact]
    public void Answered_request_does_not_keep_its_response_alive()
    {
        using var account = new ResponseQuota(1 << 20).OpenAccount();
        var (responder, response) = AnswerAnAsk(account);
        GC.Collect();
        Assert.False(response.IsAlive);
        GC.KeepAlive(responder);
    }

    [Theory]
    [InlineData("cancel", "respond")]
    [InlineData("respond", "cancel")]
    [InlineData("cancel", "stop")]
    [InlineData("stop", "cancel")]
    public void Memory_stays_reserved_until_both_the_call_and_the_work_have_ended(string first, string second)
    {
        var quota = new ResponseQuota(1 << 20);
        using var call = quota.OpenAccount();
        using var gateway = quota.OpenAccount();
        var responder = new UnaryResponder(new Requester(), new ResponseMemory(call, IsMetered: true, gateway));
        var steps = new Dictionary<string, Action>
        {
            ["cancel"] = call.Dispose,
            ["respond"] = () => responder.Respond(new RawScanResponse()),
            ["stop"] = gateway.Dispose,
        };
        Assert.True(responder.TryReserve(1000));

        steps[first]();
        Assert.Equal(1000, quota.Bytes);
        steps[second]();
        Assert.Equal(0, quota.Bytes);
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
