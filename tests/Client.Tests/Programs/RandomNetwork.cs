using Google.Protobuf;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Tests.Programs;

/// <summary>
/// Delays requests and responses in virtual time, so that they overtake each other. A request arrives even if its
/// caller has given up.
/// </summary>
internal sealed class RandomNetwork : IContinuationQueue
{
    private readonly FakeCluster _cluster;
    private readonly Random _random;
    private readonly List<(TimeSpan Time, IRegionRequest Request)> _sent = [];
    private bool _isCut;

    public RandomNetwork(FakeCluster cluster, Random random)
    {
        _cluster = cluster;
        _random = random;
        cluster.Callers = this;
        cluster.OnKv = SendAsync;
        cluster.OnPd = async (_, request, _) =>
        {
            if (request is TsoRequest)
                await PauseAsync(5);
            return null;
        };
    }

    /// <summary>
    /// Whether connections break, their requests arrive late, and leaders die with the locks in their memory.
    /// </summary>
    public bool HasFaults { get; set; }

    public void AddCaller(Action resume) => Later(0, resume);

    public void AddSender(Action send) => Later(0, send);

    public Task PauseAsync(int maxMilliseconds) =>
        Task.Delay(TimeSpan.FromMilliseconds(_random.Next(maxMilliseconds)), _cluster.Time!);

    /// <summary>Runs an action after a random time.</summary>
    public void Later(int maxMilliseconds, Action action)
    {
        ITimer? timer = null;
        timer = _cluster.Time!.CreateTimer(
            Fire,
            null,
            TimeSpan.FromMilliseconds(_random.Next(maxMilliseconds)),
            Timeout.InfiniteTimeSpan
        );

        void Fire(object? state)
        {
            timer!.Dispose();
            action();
        }
    }

    /// <summary>
    /// Returns whether a transaction has tried to lock a key, or has released it, since about a given time.
    /// </summary>
    public bool WasLocked(string key, TimeSpan since, ulong except) =>
        _sent
            .Where(sent => sent.Time >= since - TimeSpan.FromMilliseconds(30))
            .Select(sent => LocksOf(sent.Request))
            .Any(locks => locks.StartTs != except && locks.Keys.Contains(_cluster.TxnKey(key)));

    private static (ulong StartTs, IEnumerable<ByteString> Keys) LocksOf(IRegionRequest request) =>
        request switch
        {
            PrewriteRequest r => (r.StartVersion, r.Mutations.Select(mutation => mutation.Key)),
            CommitRequest r => (r.StartVersion, r.Keys),
            BatchRollbackRequest r => (r.StartVersion, r.Keys),
            PessimisticRollbackRequest r => (r.StartVersion, r.Keys),
            _ => (0, []),
        };

    private Task<IRegionResponse?> SendAsync(
        string address,
        IRegionRequest request,
        RequestSendState delivery,
        CancellationToken attempt
    )
    {
        if (HasFaults && _isCut)
            throw new NodeUnreachableException(address, "cut");
        _sent.Add((_cluster.Time!.GetElapsedTime(0), request));
        var reply = new TaskCompletionSource<IRegionResponse?>();
        delivery.TryMarkSent();
        attempt.Register(() => reply.TrySetCanceled(attempt));
        if (HasFaults && _random.Next(15) == 0)
        {
            Later(_random.GetItems([10, 300], 1)[0], () => _cluster.Handle(address, request));
            Later(10, () => reply.TrySetException(new NodeUnreachableException(address, "the connection broke")));
            AddFault();
            return reply.Task;
        }

        Later(20, () =>
        {
            var response = _cluster.Handle(address, request);
            Later(5, () => reply.TrySetResult(response));
        });
        return reply.Task;
    }

    private void AddFault()
    {
        switch (_random.Next(12))
        {
            case < 4:
                _cluster.LoseMemoryLocks();
                _cluster.Lead(_random.Next(_cluster.Regions.Count), (ulong)_random.Next(1, 4));
                break;
            case < 7:
                _cluster.TwoPhasesOnly = !_cluster.TwoPhasesOnly;
                break;
            case 7:
                _isCut = true;
                Later(12_000, () => _isCut = false);
                break;
        }
    }
}
