using TiKvActors.Client;

namespace TiKvActors.Faults.Upgrades;

/// <summary>
/// Writes new raw keys and counts in transactions, and reads each write back. Unlike <see cref="ClusterLoad"/>, it
/// accepts no failed call.
/// </summary>
internal sealed class FaultlessLoad : IAsyncDisposable
{
    private const int Writers = 4;

    private readonly TikvClient _client;
    private readonly CancellationTokenSource _stop = new();
    private readonly Task[] _running;

    /// <summary>
    /// The number of acknowledged writes of each writer. Even writers put raw keys, and odd writers run transactions.
    /// </summary>
    private readonly int[] _counts = new int[Writers];

    public FaultlessLoad(string endpoints)
    {
        _client = new TikvClient(endpoints);
        _running = [.. Enumerable.Range(0, Writers).Select(writer => Task.Run(() => WriteAsync(writer)))];
    }

    public int Writes => _counts.Sum();

    /// <summary>Waits until every writer has made some more writes.</summary>
    public async Task ProgressAsync()
    {
        var goals = _counts.Select(count => count + 20).ToList();
        await Eventually.TrueAsync(
            () =>
                _running.Any(task => task.IsFaulted)
                || goals.Index().All(goal => Volatile.Read(ref _counts[goal.Index]) >= goal.Item),
            () => $"{string.Join(", ", goals)} writes, so far {string.Join(", ", _counts)}"
        );
        await Task.WhenAll(_running.Where(task => task.IsFaulted));
    }

    /// <summary>Stops writing. Fails if a call has failed.</summary>
    public async Task EndAsync()
    {
        await _stop.CancelAsync();
        await Task.WhenAll(_running);
    }

    /// <summary>Checks that the cluster has exactly the acknowledged writes.</summary>
    public async Task VerifyAsync()
    {
        for (var writer = 0; writer < Writers; writer += 2)
        {
            var values = await _client.Raw.ScanPrefixAsync($"{writer}/").Select(pair => pair.ValueString).ToListAsync();
            Assert.Equal(Enumerable.Range(0, _counts[writer]).Select(number => $"{number}"), values);
            await CheckCountersAsync(writer + 1, _counts[writer + 1]);
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await Task.WhenAny(Task.WhenAll(_running));
        await _client.DisposeAsync();
        _stop.Dispose();
    }

    private async Task WriteAsync(int writer)
    {
        for (var number = 0; !_stop.IsCancellationRequested; number++)
        {
            await (writer % 2 == 0 ? PutAsync(writer, number) : CountAsync(writer, number));
            Volatile.Write(ref _counts[writer], number + 1);
        }
    }

    private async Task PutAsync(int writer, int number)
    {
        await _client.Raw.PutAsync($"{writer}/{number:D8}", $"{number}");
        Assert.Equal($"{number}", await _client.Raw.GetStringAsync($"{writer}/{number:D8}"));
    }

    private async Task CountAsync(int writer, int number)
    {
        await _client.Transactions.RunAsync(async transaction =>
        {
            await transaction.PutAsync($"a/{writer}", $"{number + 1}");
            await transaction.PutAsync($"z/{writer}", $"{number + 1}");
        });
        await CheckCountersAsync(writer, number + 1);
    }

    private Task CheckCountersAsync(int writer, int expected) =>
        _client.Transactions.RunAsync(async transaction =>
            Assert.Equal(
                ($"{expected}", $"{expected}"),
                (await transaction.GetStringAsync($"a/{writer}"), await transaction.GetStringAsync($"z/{writer}"))
            )
        );
}
