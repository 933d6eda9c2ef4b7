using System.Diagnostics;
using System.Net.Sockets;
using System.Threading.Channels;

namespace TiKvActors.Host.Playground;

/// <summary>
/// Sends data to a socket some time later, and in order. It has its own thread, because timers may be several
/// milliseconds late.
/// </summary>
internal sealed class DelayedSocketWriter
{
    private const int MaxChunks = 4096;

    private readonly Channel<(byte[] Data, TimeSpan Due)> _chunks = Channel.CreateBounded<(byte[], TimeSpan)>(
        MaxChunks
    );
    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private readonly Task _sending;

    public DelayedSocketWriter(Socket to) =>
        _sending = Task.Factory.StartNew(
            () => Send(to),
            CancellationToken.None,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default
        );

    /// <summary>Waits only while the line is full.</summary>
    /// <exception cref="ChannelClosedException">The socket has failed.</exception>
    public ValueTask AddAsync(byte[] data, TimeSpan delay) => _chunks.Writer.WriteAsync((data, _clock.Elapsed + delay));

    /// <returns>Completes when everything is sent. Fails if the socket has failed.</returns>
    public Task CloseAsync()
    {
        _chunks.Writer.TryComplete();
        return _sending;
    }

    private void Send(Socket to)
    {
        try
        {
            foreach (var (data, due) in _chunks.Reader.ReadAllAsync().ToBlockingEnumerable())
            {
                var early = (int)Math.Round((due - _clock.Elapsed).TotalMilliseconds);
                if (early > 0)
                    Thread.Sleep(early);
                to.Send(data);
            }
        }
        finally
        {
            _chunks.Writer.TryComplete();
        }
    }
}
