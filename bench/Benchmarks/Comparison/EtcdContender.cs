using System.ComponentModel;
using System.Diagnostics;
using System.Net;
using Google.Protobuf;
using Grpc.Net.Client;
using TiKvActors.Host.Bench;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Etcdserverpb;
using KeyRange = TiKvActors.Client.KeyRange;

namespace TiKvActors.Benchmarks.Comparison;

/// <summary>
/// Three members of etcd with its defaults, and a larger quota. Requests go to the leader, and gets are linearizable.
/// </summary>
internal sealed class EtcdContender : IContender, IWatchable
{
    private const int Members = 3;
    private const int MaxOperationsInTransaction = 128;
    private static readonly TimeSpan _electionTimeout = TimeSpan.FromSeconds(30);

    private readonly List<(Process Process, string Url, GrpcChannel Channel)> _members = [];
    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false });
    private volatile string _lastMessage = "";

    /// <exception cref="CommandException">The program cannot be started.</exception>
    public EtcdContender(string program, string directory)
    {
        var urls = FreePorts.Find(2 * Members).ConvertAll(port => $"http://{IPAddress.Loopback}:{port}");
        var cluster = string.Join(',', Enumerable.Range(0, Members).Select(i => $"m{i}={urls[Members + i]}"));
        for (var i = 0; i < Members; i++)
        {
            var clients = urls[i];
            var peers = urls[Members + i];
            var process = Start(
                program,
                $"--name=m{i}",
                $"--data-dir={Path.Combine(directory, $"m{i}")}",
                $"--initial-cluster={cluster}",
                $"--listen-client-urls={clients}",
                $"--advertise-client-urls={clients}",
                $"--listen-peer-urls={peers}",
                $"--initial-advertise-peer-urls={peers}",
                $"--quota-backend-bytes={8L << 30}"
            );
            process.ErrorDataReceived += (_, line) => _lastMessage = line.Data ?? _lastMessage;
            process.BeginErrorReadLine();
            process.BeginOutputReadLine();
            _members.Add((process, clients, GrpcChannel.ForAddress(clients, new() { HttpClient = _http })));
        }
    }

    public IEnumerable<int> ProcessIds => _members.Select(m => m.Process.Id);

    /// <exception cref="CommandException">The program cannot be started, or is not etcd.</exception>
    public static async Task<string> ReadVersionAsync(string program, CancellationToken cancellation)
    {
        const string prefix = "etcd Version: ";
        using var process = Start(program, "--version");
        return
            await process.StandardOutput.ReadLineAsync(cancellation) is { } line
            && line.StartsWith(prefix, StringComparison.Ordinal)
            ? line[prefix.Length..]
            : throw new CommandException(ExitCode.BadUsage, $"'{program}' is not the server of etcd");
    }

    public async Task PrepareAsync(Work work, CancellationToken cancellation)
    {
        var leader = new KV.KVClient(await FindLeaderAsync(cancellation));
        var value = new byte[work.ValueBytes];
        foreach (
            var numbers in Enumerable
                .Range(0, work.Request == Request.Get ? work.Keys : 0)
                .Chunk(MaxOperationsInTransaction)
        )
            await leader.TxnAsync(PutAll(numbers.Select(LoadGenerator.Key), value), cancellationToken: cancellation);
    }

    public async Task<LoadGenerator.Operation> OperationOfAsync(Request request, CancellationToken cancellation)
    {
        var leader = new KV.KVClient(await FindLeaderAsync(cancellation));
        return request switch
        {
            Request.Put => (key, value, c) => leader.PutAsync(Put(key, value), cancellationToken: c).ResponseAsync,
            Request.Get => (key, _, c) =>
                leader.RangeAsync(new() { Key = ByteString.CopyFrom(key) }, cancellationToken: c).ResponseAsync,
            _ => (key, value, c) =>
                leader.TxnAsync(PutAll([key, [(byte)'x', .. key]], value), cancellationToken: c).ResponseAsync,
        };
    }

    public Task<LoadGenerator.Operation> WriterAsync(CancellationToken cancellation) =>
        OperationOfAsync(Request.Put, cancellation);

    /// <summary>Shares one stream, as etcd's client does. Its watches are always ordered.</summary>
    public async Task WatchAsync(
        IReadOnlyList<KeyRange> ranges,
        bool isOrdered,
        Action begun,
        Action<ReadOnlyMemory<byte>> seen,
        CancellationToken cancellation
    )
    {
        using var call = new Watch.WatchClient(await FindLeaderAsync(cancellation)).Watch(
            cancellationToken: cancellation
        );
        var reading = ReadAsync();
        foreach (var (start, end) in ranges)
        {
            var create = new WatchCreateRequest { Key = ByteString.CopyFrom(start.Span) };
            create.RangeEnd = end == KeyRange.Key(start).End ? ByteString.Empty : ByteString.CopyFrom(end.Span);
            await call.RequestStream.WriteAsync(new WatchRequest { CreateRequest = create }, cancellation);
        }

        await reading;

        async Task ReadAsync()
        {
            while (await call.ResponseStream.MoveNext(cancellation))
            {
                if (call.ResponseStream.Current.Created)
                    begun();
                foreach (var change in call.ResponseStream.Current.Events)
                    seen(change.Kv.Value.Memory);
            }
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var (process, _, channel) in _members)
        {
            channel.Dispose();
            process.Kill();
            await process.WaitForExitAsync();
            process.Dispose();
        }

        _http.Dispose();
    }

    private static PutRequest Put(byte[] key, byte[] value) =>
        new() { Key = ByteString.CopyFrom(key), Value = ByteString.CopyFrom(value) };

    private static TxnRequest PutAll(IEnumerable<byte[]> keys, byte[] value) =>
        new() { Success = { keys.Select(key => new RequestOp { RequestPut = Put(key, value) }) } };

    private async Task<GrpcChannel> FindLeaderAsync(CancellationToken cancellation)
    {
        for (
            var watch = Stopwatch.StartNew();
            watch.Elapsed < _electionTimeout && !_members.Exists(m => m.Process.HasExited);

        )
        {
            foreach (var (_, url, channel) in _members)
            {
                if (await LeadsAsync(url, cancellation))
                    return channel;
            }

            await Task.Delay(TimeSpan.FromMilliseconds(100), cancellation);
        }

        throw new CommandException(
            ExitCode.Failed,
            $"etcd has lost a member, or has no leader. Its last message: {_lastMessage}"
        );
    }

    private async Task<bool> LeadsAsync(string url, CancellationToken cancellation)
    {
        try
        {
            return (await _http.GetStringAsync(url + "/metrics", cancellation)).Contains(
                "\netcd_server_is_leader 1",
                StringComparison.Ordinal
            );
        }
        catch (HttpRequestException)
        {
            // The member doesn't listen yet.
            return false;
        }
    }

    private static Process Start(string program, params string[] arguments)
    {
        try
        {
            return ChildProcess.Start(new ProcessStartInfo(program, arguments));
        }
        catch (Exception e) when (e is Win32Exception or InvalidOperationException)
        {
            throw new CommandException(
                ExitCode.BadUsage,
                $"'{program}' cannot be started: install etcd (Debian: etcd-server), or name it with --etcd"
            );
        }
    }
}
