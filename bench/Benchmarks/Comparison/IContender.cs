using TiKvActors.Host.Bench;

namespace TiKvActors.Benchmarks.Comparison;

/// <summary>A cluster of three processes, with a client.</summary>
internal interface IContender : IAsyncDisposable
{
    IEnumerable<int> ProcessIds { get; }

    /// <summary>Stores the keys that the work reads, and makes its regions.</summary>
    Task PrepareAsync(Work work, CancellationToken cancellation);

    Task<LoadGenerator.Operation> OperationOfAsync(Request request, CancellationToken cancellation);
}
