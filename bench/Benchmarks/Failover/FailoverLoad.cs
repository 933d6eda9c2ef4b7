using System.Collections.Concurrent;
using System.Diagnostics;
using System.Security.Cryptography;
using TiKvActors.Client;

namespace TiKvActors.Benchmarks.Failover;

internal enum RequestKind
{
    Gets,
    Puts,
    Transactions,
    Timestamps,
}

/// <summary>An open-loop load: it starts requests at a fixed rate, however long earlier ones take.</summary>
internal sealed class FailoverLoad : IAsyncDisposable
{
    /// <summary>The number of regions with raw keys, and of those with transactional keys.</summary>
    private const int Regions = 4;

    /// <summary>The rows that gets read. They take 16 times the space of a node's block cache.</summary>
    private const int Rows = 16_000;

    private const int RowBytes = 1_000;
    private const int BatchSize = 500;

    private readonly TikvClient _client;
    private readonly byte[] _value;
    private readonly string _prefix = Guid.NewGuid().ToString("N");
    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private readonly CancellationTokenSource _stop = new();
    private readonly ConcurrentQueue<string> _putKeys = new();
    private readonly ConcurrentQueue<string> _committedKeys = new();
    private readonly ConcurrentQueue<string> _violations = new();
    private readonly Dictionary<RequestKind, RequestLog> _logs;
    private readonly Task _running;
    private ulong _lastTimestamp;

    public FailoverLoad(TikvClient client, Cell cell)
    {
        _client = client;
        _value = RandomNumberGenerator.GetBytes(cell.Fault.ValueBytes);
        var kinds = cell.OnlyReads ? [RequestKind.Gets] : Enum.GetValues<RequestKind>();
        _logs = kinds.ToDictionary(kind => kind, _ => new RequestLog(cell.Deadline));
        _running = Task.WhenAll(kinds.Select(kind => Task.Run(() => RunAsync(kind))));
    }

    /// <summary>The time since the load began.</summary>
    public TimeSpan Now => _clock.Elapsed;

    /// <summary>Returns a key. Consecutive numbers are in different regions.</summary>
    public static string Key(string prefix, int number) => $"{number % Regions}/{prefix}/{number}";

    /// <summary>Creates the regions, and the rows that gets read.</summary>
    public static async Task PrepareAsync(TikvClient client, CancellationToken cancellation)
    {
        TikvBytes[] boundaries = [.. Enumerable.Range(1, Regions - 1).Select(region => $"{region}")];
        await client.Admin.PreSplitAsync(boundaries, raw: true, cancellation);
        await client.Admin.PreSplitAsync(boundaries, raw: false, cancellation);
        var rows = Enumerable
            .Range(0, Rows)
            .Select(row => new RawKeyValue(Key("row", row), RandomNumberGenerator.GetBytes(RowBytes)));
        foreach (var batch in rows.Chunk(BatchSize))
            await client.Raw.BatchPutAsync(batch, null, cancellation);
    }

    /// <summary>Returns <see cref="RequestLog.OutageEnd"/> for each kind of request.</summary>
    public Dictionary<RequestKind, TimeSpan> OutageEnds() =>
        _logs.ToDictionary(log => log.Key, log => log.Value.OutageEnd(Now));

    /// <summary>Stops the load, and reads all acknowledged writes back.</summary>
    /// <returns>The guarantees that the cluster has broken.</returns>
    public async Task<IEnumerable<string>> VerifyAsync(CancellationToken cancellation)
    {
        await _stop.CancelAsync();
        await _running;
        await ReadBackAsync(_client.Raw, _putKeys, cancellation);
        await _client.Transactions.RunAsync(
            reader => ReadBackAsync(reader, _committedKeys, cancellation),
            null,
            cancellation
        );
        return _violations.Distinct();
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _running;
        _stop.Dispose();
    }

    private async Task ReadBackAsync(IKeyReader reader, IEnumerable<string> keys, CancellationToken cancellation)
    {
        foreach (var batch in keys.Chunk(BatchSize))
        {
            var found = await reader.BatchGetAsync(batch, cancellation);
            if (found.Contains(null))
                _violations.Enqueue("an acknowledged write is lost");
        }
    }

    private async Task RunAsync(RequestKind kind)
    {
        var perSecond = kind is RequestKind.Gets or RequestKind.Puts ? 40 : 20;
        var requests = new List<Task>();
        using var timer = new PeriodicTimer(TimeSpan.FromSeconds(1) / perSecond);
        while (await timer.WaitForNextTickAsync() && !_stop.IsCancellationRequested)
            requests.Add(RequestAsync(kind));
        await Task.WhenAll(requests);
    }

    private async Task RequestAsync(RequestKind kind)
    {
        var number = _logs[kind].Begin(Now);
        try
        {
            var request = kind switch
            {
                RequestKind.Gets => GetAsync(),
                RequestKind.Puts => PutAsync(number),
                RequestKind.Transactions => CommitAsync(number),
                _ => GetTimestampAsync(),
            };
            await request;
            _logs[kind].Succeed(number, Now);
        }
        catch (Exception e) when (e is TikvException or OperationCanceledException)
        {
            // The log counts the request as a miss.
        }
    }

    private async Task GetAsync()
    {
        if (await _client.Raw.GetAsync(Key("row", Random.Shared.Next(Rows)), _stop.Token) is null)
            _violations.Enqueue("a get missed an existing row");
    }

    private async Task PutAsync(int number)
    {
        var key = Key(_prefix, number);
        await _client.Raw.PutAsync(key, _value, null, _stop.Token);
        _putKeys.Enqueue(key);
    }

    private async Task CommitAsync(int number)
    {
        string[] keys = [Key(_prefix, 2 * number), Key(_prefix, 2 * number + 1)];
        await _client.Transactions.RunAsync(WriteAsync, null, _stop.Token);
        foreach (var key in keys)
            _committedKeys.Enqueue(key);

        async Task WriteAsync(ITransaction transaction)
        {
            foreach (var key in keys)
                await transaction.PutAsync(key, key, _stop.Token);
        }
    }

    private async Task GetTimestampAsync()
    {
        var earlier = Volatile.Read(ref _lastTimestamp);
        var timestamp = await _client.Admin.GetTimestampAsync(_stop.Token);
        if (timestamp <= earlier)
            _violations.Enqueue("timestamps are out of order");
        Volatile.Write(ref _lastTimestamp, timestamp);
    }
}
