using TiKvActors.Storage;

namespace TiKvActors.Actors.Tests.Harness;

/// <summary>Blocks the first thread that reaches a fail point until this object is disposed.</summary>
internal sealed class Hold : IDisposable
{
    private readonly TaskCompletionSource _reached = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly ManualResetEventSlim _released = new(false);
    private int _comers;

    public Hold(FailPoints failPoints, string place) => failPoints.Set(place, () =>
        {
            if (Interlocked.Increment(ref _comers) > 1)
                return;
            _reached.SetResult();
            _released.Wait();
        });

    public Task Reached => _reached.Task.WaitAsync(TimeSpan.FromSeconds(60));

    public void Dispose() => _released.Set();
}
