using System.Runtime.ExceptionServices;

namespace TiKvActors.Storage.Resources;

/// <summary>
/// Detects when .NET fails to load code because no file descriptor is free. .NET reports that as a missing file, and
/// never retries: whatever needs the code fails until the process exits. Thread-safe.
/// </summary>
internal static class AssemblyLoadMonitor
{
    private static readonly TaskCompletionSource<string> _first = Watch();

    /// <summary>
    /// Completes with the reason and the remedy at the first such failure after this property was first read.
    /// </summary>
    public static Task<string> First => _first.Task;

    private static TaskCompletionSource<string> Watch()
    {
        // Load now what the handler needs.
        _ = (FileDescriptors.AreExhausted(), Describe(new FileNotFoundException()));
        AppDomain.CurrentDomain.FirstChanceException += OnException;
        return new TaskCompletionSource<string>(TaskCreationOptions.RunContinuationsAsynchronously);
    }

    private static void OnException(object? sender, FirstChanceExceptionEventArgs thrown)
    {
        if (
            thrown.Exception
                is FileNotFoundException
                    or FileLoadException
                    or BadImageFormatException
                    or DllNotFoundException
                    or TypeInitializationException
            && FileDescriptors.AreExhausted()
        )
        {
            _first?.TrySetResult(Describe(thrown.Exception));
        }
    }

    private static string Describe(Exception failure)
    {
        var code = failure switch
        {
            FileNotFoundException { FileName: { } name } => name,
            FileLoadException { FileName: { } name } => name,
            TypeInitializationException { TypeName: { } name } => name,
            _ => "a library",
        };
        return $"the process ran out of file descriptors (limit {FileDescriptors.Limit}) while .NET loaded {code}, "
            + "and must be restarted. "
            + FileDescriptors.Remedy;
    }
}
