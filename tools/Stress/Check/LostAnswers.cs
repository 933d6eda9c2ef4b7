using System.Diagnostics;
using TiKvActors.Client.Diagnostics;

namespace TiKvActors.Stress.Check;

/// <summary>Reports each attempt of a write whose response was lost, before the client retries.</summary>
internal sealed class LostAnswers : IObserver<DiagnosticListener>, IObserver<KeyValuePair<string, object?>>
{
    private static readonly AsyncLocal<Action?> _onLost = new();

    static LostAnswers() => DiagnosticListener.AllListeners.Subscribe(new LostAnswers());

    private LostAnswers() { }

    /// <summary>Sets the callback for the calls that the current method makes from here on.</summary>
    public static void During(Action onLost) => _onLost.Value = onLost;

    void IObserver<DiagnosticListener>.OnNext(DiagnosticListener listener)
    {
        if (listener.Name == ClientEvents.ListenerName)
            listener.Subscribe(this);
    }

    void IObserver<KeyValuePair<string, object?>>.OnNext(KeyValuePair<string, object?> told)
    {
        if (told.Key == ClientEvents.ResponseLost)
            _onLost.Value?.Invoke();
    }

    void IObserver<DiagnosticListener>.OnCompleted() { }

    void IObserver<KeyValuePair<string, object?>>.OnCompleted() { }

    void IObserver<DiagnosticListener>.OnError(Exception error) { }

    void IObserver<KeyValuePair<string, object?>>.OnError(Exception error) { }
}
