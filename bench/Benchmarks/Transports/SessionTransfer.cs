using Akka.Actor;
using TiKvActors.ActorProtocol;
using TiKvActors.Benchmarks.Postgres;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Benchmarks.Transports;

/// <summary>The transfer of <see cref="OwnDatabase"/> in a transaction session, on a random node.</summary>
internal sealed class SessionTransfer(ActorSystem system, string endpoints)
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(20);

    private readonly ActorSelection[] _nodes =
    [
        .. endpoints.Split(',').Select(node => TikvActorProtocol.Get(system).Transactions(node)),
    ];

    public async Task RunAsync(byte[] from, byte[] to, CancellationToken cancellation)
    {
        var node = _nodes[Random.Shared.Next(_nodes.Length)];
        while (await TryAsync(node, from, to, cancellation) is { } error)
        {
            if (error.Kind != TxnSessionError.Types.Kind.Aborted)
                throw new CommandException(ExitCode.Failed, $"a session has failed: {error.Message}");
        }
    }

    private static async Task<TxnSessionError?> TryAsync(
        ActorSelection node,
        byte[] from,
        byte[] to,
        CancellationToken cancellation
    )
    {
        var requests = new TxnRequests();
        var begun = await node.Ask<TxnBeginResponse>(requests.Begin(), _timeout, cancellation);
        if (begun.Error is not null)
            return begun.Error;
        requests.Observe(begun);
        var read = await node.Ask<TxnGetResponse>(requests.Get(from, to), _timeout, cancellation);
        if (read.Error is not null)
            return read.Error;
        // The commit doesn't wait for this response: it fails if the put has.
        node.Tell(
            requests.Put(
                (from, Accounts.Add(read.Values[0].Value.ToByteArray(), -1)),
                (to, Accounts.Add(read.Values[1].Value.ToByteArray(), 1))
            ),
            ActorRefs.NoSender
        );
        return (await node.Ask<TxnCommitResponse>(requests.Commit(), _timeout, cancellation)).Error;
    }
}
