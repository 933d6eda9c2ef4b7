using System.Collections.Concurrent;
using System.Net;

namespace TiKvActors.Akka.Tests;

/// <summary>Runs samples/PersistentEntities as three processes.</summary>
[Trait("Tier", "Full")]
[Collection(nameof(SharedCluster))]
public sealed class SampleTests(ITestOutputHelper output) : IAsyncDisposable
{
    private const int Accounts = 2_000;

    private static readonly int[] _nodes = [1, 2, 3];

    private readonly TemporaryDirectory _directory = new();
    private readonly int _offset = Ports.FreeOffset();
    private readonly Dictionary<int, TestProcess> _processes = [];
    private readonly HttpClient _http = new();
    private readonly ConcurrentDictionary<int, int[]> _acknowledged = [];
    private string[] _arguments = [];
    private int _lastAmount;

    [Fact]
    public async Task Accounts_and_their_projection_keep_every_acknowledged_deposit_while_each_node_is_killed()
    {
        await Task.WhenAll(_nodes.Select(StartAsync));
        foreach (var victim in _nodes)
        {
            var killAt = _lastAmount + (Accounts / 3);
            await ForEachAccountAsync(async account =>
            {
                var amount = Interlocked.Increment(ref _lastAmount);
                if (amount == killAt)
                    await StopAsync(victim);
                return await CallAsync(HttpMethod.Post, (victim % 3) + 1, account, $"/{amount}");
            });
            output.WriteLine($"{DateTime.Now:T}: node {victim} was killed; {_lastAmount} deposits were sent so far");
            await StartAsync(victim);
        }

        await CheckAccountsAsync(minEvents: 3 * Accounts);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Deployment_instance_by_instance_fails_no_deposit_and_a_kill_loses_none(bool isEmbedded)
    {
        await using var servers = isEmbedded ? null : await PlaygroundProcess.StartAsync("--ephemeral --no-grpc");
        _arguments = servers is null ? [] : ["--servers", servers.ActorAddress];
        await Task.WhenAll(_nodes.Select(StartAsync));
        foreach (var replaced in _nodes)
            Assert.Equal(0, await DepositDuringAsync(ReplaceAsync(replaced, isKilled: false), (replaced % 3) + 1));

        await DepositDuringAsync(ReplaceAsync(2, isKilled: true), node: 1);
        await CheckAccountsAsync(minEvents: 1);
    }

    [Fact]
    public async Task Each_address_has_one_member_and_each_trial_ends_while_each_node_is_killed()
    {
        const int Addresses = 300;
        var members = new ConcurrentDictionary<int, string>();
        await Task.WhenAll(_nodes.Select(StartAsync));
        foreach (var victim in _nodes)
        {
            var options = new ParallelOptions { MaxDegreeOfParallelism = 20 };
            await Parallel.ForAsync(0, Addresses, options, async (i, _) =>
            {
                if (i == Addresses / 2)
                    await StopAsync(victim);
                // Two members compete for each address.
                var address = (victim * Addresses) + i;
                await Task.WhenAll(RegisterAsync($"a{address}", address), RegisterAsync($"b{address}", address));
            });
            await StartAsync(victim);

            Task RegisterAsync(string id, int address) =>
                Eventually.TrueAsync(() => TryRegisterAsync(id, address), $"a response of member {id}");

            async Task<bool> TryRegisterAsync(string id, int address)
            {
                var url = Url((victim % 3) + 1, $"members/{id}/{address}@example.org?trialSeconds=3");
                using var response = await _http.PostAsync(url, content: null);
                Assert.True(!response.IsSuccessStatusCode || members.TryAdd(address, id), $"{address} has two members");
                return response.IsSuccessStatusCode || response.StatusCode == HttpStatusCode.Conflict;
            }
        }

        Assert.Equal(_nodes.Length * Addresses, members.Count);
        foreach (var (address, id) in members)
            await Eventually.TrueAsync(() => HasEndedAsync(id, address), $"the end of the trial of {id}");

        async Task<bool> HasEndedAsync(string id, int address)
        {
            using var response = await _http.GetAsync(Url(1, $"members/{id}"));
            var expected = $$"""{"email":"{{address}}@example.org","isOnTrial":false}""";
            return await response.Content.ReadAsStringAsync() == expected;
        }
    }

    private async Task ReplaceAsync(int node, bool isKilled)
    {
        if (!isKilled)
        {
            Assert.Equal(0, await _processes[node].TerminateAsync());
            Assert.DoesNotContain("Could not release the lock", _processes[node].Output);
        }

        await StopAsync(node);
        await StartAsync(node);
    }

    /// <summary>Makes up to 100 deposits a second, by callers that each have accounts of their own.</summary>
    /// <returns>The number of deposits that have failed.</returns>
    private async Task<int> DepositDuringAsync(Task change, int node)
    {
        const int Callers = 10;
        var failures = await Task.WhenAll(Enumerable.Range(0, Callers).Select(DepositAsync));
        await change;
        return failures.Sum();

        async Task<int> DepositAsync(int caller)
        {
            var failed = 0;
            using var pace = new PeriodicTimer(TimeSpan.FromMilliseconds(100));
            while (await pace.WaitForNextTickAsync() && !change.IsCompleted)
            {
                var account = caller + (Callers * Random.Shared.Next(20));
                var amount = Interlocked.Increment(ref _lastAmount);
                failed += await CallAsync(HttpMethod.Post, node, account, $"/{amount}") ? 0 : 1;
            }

            return failed;
        }
    }

    private async Task CheckAccountsAsync(int minEvents)
    {
        foreach (var node in _nodes)
            await Eventually.TrueAsync(
                async () => await _http.GetStringAsync(Url(node, "awake")) == "0",
                "the passivation"
            );
        await ForEachAccountAsync(account => CallAsync(HttpMethod.Get, 1, account, ""));
        var events = _acknowledged.Values.Sum(amounts => amounts.Length);
        var statements = new Dictionary<int, int[]>();
        await Eventually.TrueAsync(HasCaughtUpAsync, () => $"{events} deposits in the statements");
        Assert.InRange(events, minEvents, _lastAmount);
        Assert.All(_acknowledged, account =>
            Assert.Equal(account.Value, statements.GetValueOrDefault(account.Key, []))
        );
        output.WriteLine($"{events} events were recovered and projected");

        async Task<bool> HasCaughtUpAsync()
        {
            statements = (await _http.GetFromJsonAsync<Dictionary<int, int[]>>(Url(1, "statements")))!;
            return statements.Values.Sum(amounts => amounts.Length) >= events;
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var node in _nodes)
            await StopAsync(node);
        _directory.Dispose();
        _http.Dispose();
    }

    /// <summary>
    /// Calls each account until it responds. Akka.Cluster.Sharding loses the messages to a node that has died.
    /// </summary>
    private static Task ForEachAccountAsync(Func<int, Task<bool>> call) =>
        Parallel.ForAsync(0, Accounts, new ParallelOptions { MaxDegreeOfParallelism = 100 }, async (account, _) =>
            await Eventually.TrueAsync(() => call(account), $"a response of account {account}")
        );

    /// <summary>Checks that the account's response begins with its previous one.</summary>
    private async Task<bool> CallAsync(HttpMethod method, int node, int account, string suffix)
    {
        using var response = await _http.SendAsync(
            new HttpRequestMessage(method, Url(node, $"accounts/{account}{suffix}"))
        );
        if (!response.IsSuccessStatusCode)
            return false;
        var before = _acknowledged.GetValueOrDefault(account, []);
        var now = (await response.Content.ReadFromJsonAsync<int[]>())!;
        Assert.Equal(before, now.Take(before.Length));
        Assert.Distinct(now);
        _acknowledged[account] = now;
        return true;
    }

    private Task StartAsync(int node)
    {
        var program = Path.Combine(AppContext.BaseDirectory, "PersistentEntities.dll");
        _processes[node] = new TestProcess(
            ["dotnet", program, "--node", $"{node}", "--port-offset", $"{_offset}", .. _arguments],
            directory: _directory.Path
        );
        return Eventually.TrueAsync(
            async () => await Record.ExceptionAsync(() => _http.GetStringAsync(Url(node, "health"))) is null,
            $"the start of node {node}"
        );
    }

    private async Task StopAsync(int node)
    {
        if (!_processes.Remove(node, out var process))
            return;
        await process.DisposeAsync();
        output.WriteLine($"node {node}:\n{string.Join('\n', process.Output.Split('\n').TakeLast(40))}");
    }

    private string Url(int node, string path) => $"http://127.0.0.1:{5000 + _offset + node}/{path}";
}
