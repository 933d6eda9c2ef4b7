using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Text.Json.Nodes;

namespace TiKvActors.Repository.Tests.Conduit;

/// <summary>Sends each request to a random instance, and never repeats one. Thread-safe.</summary>
internal sealed class LoadBalancer
{
    /// <summary>The pause of a user between two rounds, which leaves the cores to the instances that start.</summary>
    public static readonly TimeSpan ThinkTime = TimeSpan.FromMilliseconds(250);

    private readonly Lock _gate = new();
    private readonly List<Instance> _instances = [];

    /// <summary>Has one element for each request in progress.</summary>
    private readonly List<Instance> _busy = [];
    private readonly ConcurrentQueue<(TimeSpan Time, string Request)> _completed = [];

    public void Add(Instance instance)
    {
        lock (_gate)
            _instances.Add(instance);
    }

    /// <summary>Sends no more requests to an instance, and waits for those in progress.</summary>
    public Task DrainAsync(Instance instance)
    {
        lock (_gate)
            _instances.Remove(instance);
        return Eventually.TrueAsync(IsIdle, "the instance has answered its requests");

        bool IsIdle()
        {
            lock (_gate)
                return !_busy.Contains(instance);
        }
    }

    /// <summary>Sends a request that must succeed.</summary>
    /// <param name="removedIn">The first release without this endpoint; null if all releases have it.</param>
    /// <param name="refusal">The status of an error that is a correct response too.</param>
    /// <returns>Null if no instance has the endpoint.</returns>
    public async Task<Response?> SendAsync(Request request, Release? removedIn = null, HttpStatusCode? refusal = null)
    {
        if (Acquire(removedIn) is not { } instance)
            return null;
        try
        {
            var watch = Stopwatch.StartNew();
            using var response = await instance.SendAsync(request);
            var body = await response.Content.ReadAsStringAsync();
            var description = $"{request} on release {instance.Release}";
            var isRefusal = response.StatusCode == refusal;
            if (!response.IsSuccessStatusCode && !isRefusal)
                Assert.Fail($"{description}: {response.StatusCode} {body}\n{instance.Output}");
            _completed.Enqueue((watch.Elapsed, description));
            return new Response(instance.Release, JsonNode.Parse(body.Length == 0 ? "{}" : body)!, isRefusal);
        }
        finally
        {
            lock (_gate)
                _busy.Remove(instance);
        }
    }

    /// <summary>Describes the requests since the previous call.</summary>
    public string TakeSummary()
    {
        List<(TimeSpan Time, string Request)> requests = [];
        while (_completed.TryDequeue(out var request))
            requests.Add(request);
        var slowest = requests.Max();
        return $"{requests.Count} requests; the slowest took {slowest.Time.TotalSeconds:F2} s: {slowest.Request}";
    }

    private Instance? Acquire(Release? removedIn)
    {
        lock (_gate)
        {
            Assert.NotEmpty(_instances);
            var candidates = _instances.FindAll(instance => removedIn is null || instance.Release < removedIn);
            if (candidates.Count == 0)
                return null;
            var chosen = candidates[Random.Shared.Next(candidates.Count)];
            _busy.Add(chosen);
            return chosen;
        }
    }
}

/// <param name="Release">The release of the instance that has answered.</param>
internal sealed record Response(Release Release, JsonNode Json, bool IsRefusal);
