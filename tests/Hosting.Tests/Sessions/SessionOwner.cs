using System.Threading.Channels;
using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.Hosting.Tests.Sessions;

/// <summary>
/// An actor of an application that runs a transaction by messages. The test chooses the requests that it sends, and
/// reads the responses.
/// </summary>
internal sealed class SessionOwner
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);

    private readonly Channel<(IMessage Response, Address Node)> _heard = Channel.CreateUnbounded<(IMessage, Address)>();
    private readonly ActorSystem _system;
    private readonly IActorRef _self;

    /// <param name="node">host:port</param>
    public SessionOwner(ActorSystem system, string node)
    {
        _system = system;
        _self = system.ActorOf(
            Props.Create(() => new Mouth(system.ActorSelection($"akka.tcp://tikv@{node}/user/tikv/txn"), _heard.Writer))
        );
    }

    public string Session { get; private set; } = "";

    /// <summary>host:port of the session's node.</summary>
    public string Node { get; private set; } = "";

    /// <summary>
    /// The request for the outcome of the transaction, with the timestamp and primary key from the latest response.
    /// </summary>
    public TxnOutcomeRequest Request { get; private set; } = new();

    public async Task BeginAsync(TxnBeginRequest? begin = null) =>
        Session = Done(await AskAsync<TxnBeginResponse>(begin ?? new())).Session;

    /// <summary>Sends a request that must succeed, and returns the response.</summary>
    public async Task<T> DoAsync<T>(ITxnSessionRequest request)
        where T : ITxnSessionResponse => Done(await AskAsync<T>(request));

    /// <summary>Sends a request, and returns its response or error.</summary>
    public async Task<T> AskAsync<T>(IMessage request)
        where T : IMessage
    {
        Tell(request);
        return await HearAsync<T>();
    }

    public void Tell(IMessage request)
    {
        if (request is ITxnSessionRequest ofSession and not TxnBeginRequest)
            ofSession.Session = Session;
        _self.Tell(new Say(request));
    }

    public async Task<T> HearAsync<T>()
        where T : IMessage
    {
        using var timeout = new CancellationTokenSource(_timeout);
        var (response, node) = await _heard.Reader.ReadAsync(timeout.Token);
        if (response is ITxnSessionResponse { StartTimestamp: > 0 } ofSession)
        {
            Node = $"{node.Host}:{node.Port}";
            Request = new TxnOutcomeRequest
            {
                StartTimestamp = ofSession.StartTimestamp,
                PrimaryKey = ofSession.PrimaryKey,
            };
        }

        return Assert.IsType<T>(response);
    }

    /// <summary>Returns an owner of the same session that sends its requests to another node.</summary>
    public SessionOwner Through(string node) => new(_system, node) { Session = Session };

    public void Die() => _system.Stop(_self);

    private static T Done<T>(T response)
        where T : ITxnSessionResponse
    {
        Assert.True(response.Error is null, $"{response.Descriptor.Name}: {response.Error}");
        return response;
    }

    private sealed record Say(IMessage Message);

    private sealed class Mouth : ReceiveActor
    {
        public Mouth(ICanTell txn, ChannelWriter<(IMessage, Address)> heard)
        {
            Receive<Say>(say => txn.Tell(say.Message, Self));
            Receive<IMessage>(response => heard.TryWrite((response, Sender.Path.Address)));
        }
    }
}
