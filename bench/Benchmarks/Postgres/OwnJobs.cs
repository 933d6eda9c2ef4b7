using System.Threading.Channels;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>Jobs in a queue with a real worker. Its handlers wait until a caller asks for a completion.</summary>
internal sealed class OwnJobs(ITikvClient client) : IJobs, IJobHandler<Mail>, IAsyncDisposable
{
    private readonly TikvQueue<Mail> _queue = new("mail");
    private readonly Channel<TaskCompletionSource> _requests = Channel.CreateUnbounded<TaskCompletionSource>();
    private IHost? _application;

    public Task StartAsync(int workers, CancellationToken cancellation)
    {
        _application = new HostBuilder()
            .ConfigureServices(services =>
                services
                    .AddSingleton(client)
                    .AddSingleton(this)
                    .AddTikvWorker<Mail, OwnJobs>(_queue, options =>
                    {
                        options.Concurrency = workers;
                        // Its idle handlers wait for their tokens.
                        options.ShutdownGrace = TimeSpan.Zero;
                    })
            )
            .Build();
        return _application.StartAsync(cancellation);
    }

    public Task EnqueueAsync(CancellationToken cancellation) =>
        client.Transactions.RunAsync(
            txn => _queue.EnqueueAsync(txn, Mail.Sample, null, cancellation),
            null,
            cancellation
        );

    public async Task CompleteAsync(CancellationToken cancellation)
    {
        var done = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await _requests.Writer.WriteAsync(done, cancellation);
        await done.Task.WaitAsync(cancellation);
    }

    public async Task HandleAsync(TikvJob<Mail> job, CancellationToken cancellationToken)
    {
        var done = await _requests.Reader.ReadAsync(cancellationToken);
        var completion = job.CompleteAsync(_ => Task.CompletedTask, null, cancellationToken);
        await completion.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        done.SetFromTask(completion);
    }

    public async ValueTask DisposeAsync()
    {
        if (_application is not null)
            await _application.StopAsync();
        _application?.Dispose();
    }
}
