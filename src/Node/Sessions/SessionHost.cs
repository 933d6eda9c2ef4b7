using Akka.Actor;
using Akka.Event;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Node.Sessions;

/// <summary>
/// The state that the sessions of a node share: the client, the limits on number and memory, and whether the node is
/// leaving. Thread-safe.
/// </summary>
internal sealed class SessionHost(ActorSystem system, SessionSettings settings)
{
    /// <summary>The largest response that fits into a frame with Akka's default settings.</summary>
    private const uint DefaultResponseBytes = 100_000;

    private static readonly TimeSpan _endGrace = TimeSpan.FromSeconds(3);

    private readonly Lock _gate = new();
    private readonly HashSet<IActorRef> _open = [];
    private long _bytes;
    private TikvClient? _client;
    private TaskCompletionSource? _empty;

    public SessionSettings Settings => settings;

    /// <summary>True when the node is leaving the cluster. New transactions must then begin on another node.</summary>
    public bool IsLeaving { get; private set; }

    /// <exception cref="TikvException">PD cannot be reached.</exception>
    public async Task<SessionTransaction> BeginAsync(TxnBeginRequest begin)
    {
        var client = GetTransactions();
        var options = new TransactionOptions
        {
            Pessimistic = begin.Pessimistic,
            Isolation = begin.Serializable ? TransactionIsolation.Serializable : TransactionIsolation.Snapshot,
            StartTimestamp = begin.StartTimestamp == 0 ? null : begin.StartTimestamp,
            IgnoresAmbientTransaction = true,
        };
        var response = begin.MaxResponseBytes == 0 ? DefaultResponseBytes : begin.MaxResponseBytes;
        return new SessionTransaction(
            await client.BeginAsync(options).ConfigureAwait(false),
            begin.Session,
            Math.Min(response, settings.MaxResponseBytes)
        );
    }

    /// <summary>Creates the sessions' client. Null until the node has started.</summary>
    public Func<TikvClient>? CreateClient { get; set; }

    /// <summary>Returns the transactions of the client that all sessions share.</summary>
    /// <exception cref="ConnectionFailedException">The node is still starting.</exception>
    public ITransactionClient GetTransactions()
    {
        lock (_gate)
        {
            _client ??= CreateClient?.Invoke() ?? throw new ConnectionFailedException("the node is still starting");
            return _client.Transactions;
        }
    }

    /// <returns>False if the node already has the maximum number of sessions.</returns>
    public bool TryEnter(IActorRef session)
    {
        lock (_gate)
            return _open.Count < settings.MaxSessions && _open.Add(session);
    }

    /// <returns>False if the sessions of this node would exceed their memory limit.</returns>
    public bool TryReserve(long bytes)
    {
        lock (_gate)
        {
            if (_bytes + bytes > settings.MaxSessionsBytes)
                return false;
            _bytes += bytes;
            return true;
        }
    }

    /// <param name="bytes">The memory that the session has reserved.</param>
    public void Leave(IActorRef session, long bytes)
    {
        lock (_gate)
        {
            if (!_open.Remove(session))
                return;
            _bytes -= bytes;
            if (_open.Count == 0)
                _empty?.TrySetResult();
        }
    }

    /// <summary>
    /// Waits until all open sessions have ended, at most for the drain timeout. Then rolls back the remaining ones.
    /// </summary>
    public async Task DrainAsync()
    {
        if (await EndsWithinAsync(settings.DrainTimeout).ConfigureAwait(false))
            return;
        IReadOnlyList<IActorRef> left;
        lock (_gate)
            left = [.. _open];
        Logging.GetLogger(system, typeof(SessionHost)).SessionsRolledBack(left.Count, settings.DrainTimeout);
        foreach (var session in left)
            session.Tell(TxnSessionActor.NodeLeaves.Instance, ActorRefs.NoSender);
        await EndsWithinAsync(_endGrace).ConfigureAwait(false);
    }

    /// <summary>
    /// Closes the client. Waits a short time until the locks of ended transactions are removed. Any that remain are
    /// removed by the transactions that encounter them.
    /// </summary>
    public async Task CloseAsync()
    {
        TikvClient? client;
        lock (_gate)
            client = _client;
        if (client is not null)
            await Task.WhenAny(client.DisposeAsync().AsTask(), Task.Delay(_endGrace)).ConfigureAwait(false);
    }

    private async Task<bool> EndsWithinAsync(TimeSpan timeout)
    {
        Task empty;
        lock (_gate)
        {
            IsLeaving = true;
            if (_open.Count == 0)
                return true;
            _empty ??= new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            empty = _empty.Task;
        }

        return await Task.WhenAny(empty, Task.Delay(timeout)).ConfigureAwait(false) == empty;
    }
}
