using System.Reflection;
using TiKvActors.Client;

namespace TiKvActors.Akka.Tests;

/// <summary>
/// Wraps a client, so that a test can count or spoil the calls of its <see cref="ITransactionClient"/>.
/// </summary>
public class Intercepted : DispatchProxy, ITikvClient
{
    private ITikvClient _inner = null!;

    /// <summary>Gets the result of each call, usually a task, and returns what the caller gets.</summary>
    public Func<object?, object?> OnCall { get; set; } = result => result;

    public IRawClient Raw => _inner.Raw;

    public ITransactionClient Transactions => (ITransactionClient)this;

    public IAsyncEnumerable<WatchUpdate> WatchAsync(
        KeyRange range,
        WatchOptions? options,
        CancellationToken cancellationToken
    ) => _inner.WatchAsync(range, options, cancellationToken);

    public static Intercepted Wrap(ITikvClient client)
    {
        var wrapper = (Intercepted)Create<ITransactionClient, Intercepted>();
        wrapper._inner = client;
        return wrapper;
    }

    protected override object? Invoke(MethodInfo? targetMethod, object?[]? args) =>
        OnCall(targetMethod!.Invoke(_inner.Transactions, args));
}
