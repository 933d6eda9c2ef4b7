using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;

namespace TiKvActors.Stress.Networks;

/// <summary>
/// A network between hosts that each have their own network namespace. Every frame passes through this class, which
/// delivers, delays or drops it. Callers set this for each direction between two hosts. Host 0 is the namespace of this
/// process.
/// </summary>
internal sealed class TapNetwork : IAsyncDisposable
{
    /// <param name="Loss">The fraction of frames that are lost.</param>
    /// <param name="Megabits">The rate in Mbit/s; 0 for no limit. Frames queue for it, as with <c>tc tbf</c>.</param>
    public readonly record struct Way(double Loss = 0, TimeSpan Delay = default, double Megabits = 0)
    {
        public static Way Cut => new(Loss: 1);
    }

    private static readonly TimeSpan _pollTime = TimeSpan.FromMilliseconds(100);

    /// <summary>The depth of the queue at a rate limit. A frame that would wait longer is dropped.</summary>
    private static readonly TimeSpan _maxBacklog = TimeSpan.FromMilliseconds(400);

    private static int _networks;

    private readonly string _name = string.Create(
        CultureInfo.InvariantCulture,
        $"tkv{Environment.ProcessId}-{_networks}"
    );
    private readonly string _subnet = string.Create(
        CultureInfo.InvariantCulture,
        $"10.{64 + (Environment.ProcessId % 64)}.{Interlocked.Increment(ref _networks) % 256}"
    );
    private readonly Tap[] _taps;
    private readonly Way[,] _ways;
    private readonly Bottleneck[,] _bottlenecks;
    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private readonly object _gate = new();
    private readonly Random _random = new(0);
    private readonly PriorityQueue<(int To, byte[] Frame), TimeSpan> _delayed = new();
    private readonly List<Thread> _threads = [];
    private volatile bool _ended;

    /// <param name="hosts">The number of hosts besides host 0.</param>
    public TapNetwork(int hosts)
    {
        _ways = new Way[hosts + 1, hosts + 1];
        _bottlenecks = new Bottleneck[hosts + 1, hosts + 1];
        _taps = new Tap[hosts + 1];
        for (var host = 0; host <= hosts; host++)
        {
            for (var to = 0; to <= hosts; to++)
                _bottlenecks[host, to] = new Bottleneck();
            var device = $"{_name}-{host}";
            _taps[host] = new Tap(device);
            var within = "";
            if (host > 0)
            {
                Ip($"netns add {device}");
                Ip($"link set {device} netns {device}");
                within = $"-n {device} ";
                Ip($"{within}link set lo up");
            }

            Ip($"{within}link set {device} address 02:00:00:00:00:{host:x2}");
            Ip($"{within}addr add {AddressOf(host)}/24 dev {device}");
            Ip($"{within}link set {device} up");
        }

        for (var host = 0; host <= hosts; host++)
        {
            var from = host;
            Begin(() => Forward(from));
        }

        Begin(DeliverDelayed);
    }

    /// <summary>Why such networks can't be created on this machine; null if they can.</summary>
    public static string? Unavailable { get; } = Probe();

    public string AddressOf(int host) => string.Create(CultureInfo.InvariantCulture, $"{_subnet}.{host + 1}");

    /// <summary>Returns the prefix of a command that runs on a host other than 0.</summary>
    public string On(int host) => $"ip netns exec {_name}-{host}";

    /// <summary>Sets the behavior of one direction.</summary>
    public void Set(int from, int to, Way way)
    {
        lock (_gate)
            _ways[from, to] = way;
    }

    public void SetBoth(int one, int other, Way way)
    {
        Set(one, other, way);
        Set(other, one, way);
    }

    /// <summary>Cuts the network between the hosts of one side and those of the other side.</summary>
    public void Partition(IReadOnlyCollection<int> side, IReadOnlyCollection<int> other)
    {
        foreach (var one in side)
        {
            foreach (var two in other)
                SetBoth(one, two, Way.Cut);
        }
    }

    public void Heal()
    {
        lock (_gate)
            Array.Clear(_ways);
    }

    public ValueTask DisposeAsync()
    {
        _ended = true;
        _threads.ForEach(t => t.Join());
        foreach (var tap in _taps)
            tap.Dispose();
        for (var host = 1; host < _taps.Length; host++)
            Ip($"netns del {_name}-{host}");
        return ValueTask.CompletedTask;
    }

    private void Begin(Action work)
    {
        var thread = new Thread(() => work()) { IsBackground = true, Name = _name };
        thread.Start();
        _threads.Add(thread);
    }

    private void Forward(int from)
    {
        var buffer = new byte[1 << 16];
        while (!_ended)
        {
            var length = _taps[from].Read(buffer, _pollTime);
            if (length < 14)
                continue;
            // MAC addresses end with the host's number. Multicast frames go to all hosts.
            var isForAll = (buffer[0] & 1) != 0;
            for (var to = 0; to < _taps.Length; to++)
            {
                if (to != from && (isForAll || buffer[5] == to))
                    Send(from, to, buffer.AsSpan(0, length));
            }
        }
    }

    private void Send(int from, int to, ReadOnlySpan<byte> frame)
    {
        lock (_gate)
        {
            var way = _ways[from, to];
            if (_random.NextDouble() < way.Loss)
                return;
            var now = _clock.Elapsed;
            var delay = way.Delay;
            if (way.Megabits > 0)
            {
                var bottleneck = _bottlenecks[from, to];
                if (bottleneck.Backlog(now) > _maxBacklog)
                    return;
                delay += bottleneck.Enqueue(frame.Length, way.Megabits, now);
            }

            if (delay > TimeSpan.Zero)
            {
                if (delay < TimeToNextDelivery())
                    Monitor.Pulse(_gate);
                _delayed.Enqueue((to, frame.ToArray()), now + delay);
                return;
            }
        }

        _taps[to].Write(frame);
    }

    private void DeliverDelayed()
    {
        while (!_ended)
        {
            var due = new List<(int To, byte[] Frame)>();
            lock (_gate)
            {
                var wait = Math.Min(TimeToNextDelivery().TotalMilliseconds, _pollTime.TotalMilliseconds);
                if (wait > 0)
                    Monitor.Wait(_gate, (int)Math.Ceiling(wait));
                while (TimeToNextDelivery() <= TimeSpan.Zero)
                    due.Add(_delayed.Dequeue());
            }

            foreach (var (to, frame) in due)
                _taps[to].Write(frame);
        }
    }

    private TimeSpan TimeToNextDelivery() =>
        _delayed.TryPeek(out _, out var at) ? at - _clock.Elapsed : TimeSpan.MaxValue;

    private static string? Probe()
    {
        if (!OperatingSystem.IsLinux())
            return "network namespaces need Linux";
        if (!File.Exists("/dev/net/tun"))
            return "there is no /dev/net/tun";
        try
        {
            var name = string.Create(CultureInfo.InvariantCulture, $"tkv{Environment.ProcessId}-p");
            Ip($"netns add {name}");
            try
            {
                using var tap = new Tap(name);
                Ip($"link set {name} netns {name}");
            }
            finally
            {
                Ip($"netns del {name}");
            }

            return null;
        }
        catch (Exception e) when (e is InvalidOperationException or System.ComponentModel.Win32Exception)
        {
            return $"network namespaces need root and iproute2: {e.Message.Trim()}";
        }
    }

    private static void Ip(string arguments) => ExternalProgram.Run("ip", arguments.Split(' '));

    /// <summary>
    /// A network device whose frames this process reads and writes, even after the device was moved to another
    /// namespace.
    /// </summary>
    private sealed class Tap : IDisposable
    {
        private const int ReadWrite = 2;
        private const int CloseOnExec = 0x80000;
        private const ulong TunSetIff = 0x400454ca;
        private const short TapWithoutHeader = 0x1002;
        private const short PollIn = 1;

        private readonly int _file;

        public Tap(string device)
        {
            _file = open("/dev/net/tun", ReadWrite | CloseOnExec);
            if (_file < 0)
                throw new InvalidOperationException($"/dev/net/tun: {Marshal.GetLastPInvokeErrorMessage()}");
            var request = new byte[40];
            Encoding.ASCII.GetBytes(device).CopyTo(request, 0);
            BitConverter.TryWriteBytes(request.AsSpan(16), TapWithoutHeader);
            if (ioctl(_file, TunSetIff, request) >= 0)
                return;
            var reason = Marshal.GetLastPInvokeErrorMessage();
            _ = close(_file);
            throw new InvalidOperationException($"a tap device cannot be made: {reason}");
        }

        /// <returns>The frame's length; 0 if no frame arrived in time.</returns>
        public int Read(byte[] buffer, TimeSpan timeout)
        {
            var wanted = new PollRequest { File = _file, Events = PollIn };
            return poll(ref wanted, 1, (int)timeout.TotalMilliseconds) > 0
                ? Math.Max(0, (int)read(_file, buffer, buffer.Length))
                : 0;
        }

        /// <summary>
        /// Sends a frame to the device. If the device is down or its queue is full, the frame is lost, as on any
        /// network.
        /// </summary>
        public void Write(ReadOnlySpan<byte> frame) => _ = write(_file, in frame[0], frame.Length);

        public void Dispose() => _ = close(_file);

        [StructLayout(LayoutKind.Sequential)]
        private struct PollRequest
        {
            public int File;
            public short Events;
            public short Returned;
        }

#pragma warning disable IDE1006, SYSLIB1054 // libc's names
        [DllImport(
            "libc",
            SetLastError = true,
            CharSet = CharSet.Ansi,
            BestFitMapping = false,
            ThrowOnUnmappableChar = true
        )]
        private static extern int open(string path, int flags);

        [DllImport("libc", SetLastError = true)]
        private static extern int ioctl(int file, ulong request, byte[] argument);

        [DllImport("libc", SetLastError = true)]
        private static extern int poll(ref PollRequest requests, ulong count, int milliseconds);

        [DllImport("libc", SetLastError = true)]
        private static extern nint read(int file, byte[] buffer, nint count);

        [DllImport("libc", SetLastError = true)]
        private static extern nint write(int file, in byte buffer, nint count);

        [DllImport("libc", SetLastError = true)]
        private static extern int close(int file);
#pragma warning restore IDE1006, SYSLIB1054
    }
}
