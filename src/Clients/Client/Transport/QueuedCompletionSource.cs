namespace TiKvActors.Client.Transport;

/// <summary>
/// A result whose caller resumes through an <see cref="IContinuationQueue"/>. Only the first outcome counts.
/// Thread-safe.
/// </summary>
internal abstract class QueuedCompletionSource<T>(IContinuationQueue callers)
{
    private readonly TaskCompletionSource<T> _source = new();
    private T _value = default!;
    private Exception? _failure;
    private CancellationToken _cancelled;
    private int _isDecided;

    public Task<T> Task => _source.Task;

    /// <summary>Whether the outcome is known, even if the caller has not resumed yet.</summary>
    public bool IsDecided => Volatile.Read(ref _isDecided) == 1;

    public void Succeed(T value) => Decide(value, null, default);

    public void Fail(Exception failure) => Decide(default!, failure, default);

    /// <param name="token">A token that has been cancelled.</param>
    public void Cancel(CancellationToken token) => Decide(default!, null, token);

    /// <summary>Runs once, just before the caller resumes.</summary>
    protected abstract void OnResuming();

    private void Decide(T value, Exception? failure, CancellationToken cancelled)
    {
        if (Interlocked.Exchange(ref _isDecided, 1) == 1)
            return;
        _value = value;
        _failure = failure;
        _cancelled = cancelled;
        callers.AddCaller(Resume);
    }

    private void Resume()
    {
        OnResuming();
        if (_cancelled.IsCancellationRequested)
            _source.SetCanceled(_cancelled);
        else if (_failure is not null)
            _source.SetException(_failure);
        else
            _source.SetResult(_value);
    }
}
