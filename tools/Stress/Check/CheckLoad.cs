using System.Globalization;
using System.Text;
using TiKvActors.Client;

namespace TiKvActors.Stress.Check;

/// <summary>
/// Runs the clients of one process of <c>tkv stress check</c>. They read and write a few keys in every way until they
/// are told to stop; each value is written only once. Half of the clients wait until the end of the call for the store
/// that they asked. One client sends reads continuously without waiting for responses: these reach a paused leader
/// after another one has taken writes, and the client records what the old leader answers when it is resumed.
/// </summary>
internal sealed class CheckLoad(LoadOptions load, HistoryWriter history)
{
    private const int MaxPauseMilliseconds = 20;
    private const int MaxBatch = 5;
    private const int MaxKnocks = 200;

    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan _connectInterval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan _knockInterval = TimeSpan.FromMilliseconds(50);

    public static byte[] Key(int number) =>
        Encoding.ASCII.GetBytes(string.Create(CultureInfo.InvariantCulture, $"check-{number:D4}"));

    /// <param name="connected">Called before the first call is made.</param>
    /// <returns>Completes when all calls have ended and every key was read once more.</returns>
    public async Task RunAsync(Action connected, CancellationToken stop)
    {
        await using var hastyClient = await ConnectAsync(load.Endpoints, load.Client);
        await using var patientClient = await ConnectAsync(
            load.Endpoints,
            load.Client with
            {
                AttemptTimeout = _timeout,
                SlowAttemptTimeout = _timeout,
                SilenceTimeout = _timeout,
            }
        );
        var hasty = hastyClient.Raw;
        var patient = patientClient.Raw;
        connected();
        var knocks = KnockAsync(new RecordingClient(patient, history, load.Clients + 1), stop);
        await Task.WhenAll(
            Enumerable
                .Range(1, load.Clients)
                .Select(number =>
                    Task.Run(
                        () => WorkerOf(number, number % 2 == 0 ? hasty : patient).RunAsync(stop),
                        CancellationToken.None
                    )
                )
        );
        await knocks;
        var last = new RecordingClient(hasty, history, 0);
        for (var key = 0; key < load.Keys; key++)
            await TolerateAsync(() => last.GetAsync(Key(key)));
    }

    /// <summary>
    /// Connects to the cluster. A process may start while no node can be reached: then it retries until one can.
    /// </summary>
    public static async Task<TikvClient> ConnectAsync(string endpoints, TikvClientOptions options)
    {
        while (true)
        {
            try
            {
                return await TikvClient.ConnectAsync(endpoints, options);
            }
            catch (ConnectionFailedException)
            {
                await Task.Delay(_connectInterval, CancellationToken.None);
            }
        }
    }

    /// <summary>Makes a call and ignores errors of the cluster. Any other error terminates the process.</summary>
    public static async Task TolerateAsync(Func<Task> call)
    {
        try
        {
            await call();
        }
        catch (TikvException)
        {
            // The call is already in the history, with its outcome.
        }
    }

    private async Task KnockAsync(RecordingClient client, CancellationToken stop)
    {
        var random = new Random(load.Seed);
        var open = new List<Task>();
        while (!stop.IsCancellationRequested)
        {
            open.RemoveAll(t => t.IsCompletedSuccessfully);
            if (open.Count < MaxKnocks)
                open.Add(TolerateAsync(() => client.GetAsync(Key(random.Next(load.Keys)))));
            await Task.Delay(_knockInterval, CancellationToken.None);
        }

        await Task.WhenAll(open);
    }

    private Worker WorkerOf(int number, IRawClient client) =>
        new(new RecordingClient(client, history, number), load.RandomOf(number), load.Keys, load.PrefixOf(number));

    private sealed class Worker(RecordingClient client, Random random, int keys, string valuePrefix)
    {
        private readonly Dictionary<int, byte[]?> _lastSeen = [];
        private int _lastValue;

        public async Task RunAsync(CancellationToken stop)
        {
            while (!stop.IsCancellationRequested)
            {
                await TolerateAsync(NextAsync);
                await Task.Delay(random.Next(MaxPauseMilliseconds), CancellationToken.None);
            }
        }

        private async Task NextAsync()
        {
            var key = random.Next(keys);
            switch (random.Next(100))
            {
                case < 35:
                    _lastSeen[key] = await client.GetAsync(Key(key));
                    break;
                case < 55:
                    await client.PutAsync(Key(key), NewValue());
                    break;
                case < 62:
                    await client.DeleteAsync(Key(key));
                    break;
                case < 80:
                    var swapped = NewValue();
                    var result = await client.CompareAndSwapAsync(Key(key), _lastSeen.GetValueOrDefault(key), swapped);
                    _lastSeen[key] = result.Swapped ? swapped : result.Previous;
                    break;
                case < 86:
                    await client.BatchPutAsync([.. SomeKeys().Select(k => (Key(k), NewValue()))]);
                    break;
                case < 93:
                    await client.BatchGetAsync([.. SomeKeys().Select(Key)]);
                    break;
                default:
                    await client.ScanAsync(
                        Key(key),
                        Key(Math.Min(keys, key + 20)),
                        1 + random.Next(15),
                        random.Next(2) == 0
                    );
                    break;
            }
        }

        private IEnumerable<int> SomeKeys() =>
            Enumerable.Range(0, 1 + random.Next(MaxBatch)).Select(_ => random.Next(keys)).Distinct();

        private byte[] NewValue() =>
            Encoding.ASCII.GetBytes(string.Create(CultureInfo.InvariantCulture, $"{valuePrefix}{++_lastValue}"));
    }
}
