using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Node.Web;

/// <summary>
/// Closes new connections when file descriptors are short (<see cref="FileDescriptors"/>). It checks each one before
/// the next is accepted. Kestrel's own limit acts later, on another thread, so a burst of connections would get past
/// it. A refusal also closes some of the process's connections that have never made a request, so that the refused
/// client is accepted when it retries.
/// </summary>
internal sealed class ConnectionLimit(SocketTransportFactory sockets, ConnectionKind kind)
    : IConnectionListenerFactory,
        IConnectionListenerFactorySelector
{
    /// <summary>
    /// The time that a connection has for its first request, in milliseconds, while descriptors are short.
    /// </summary>
    private const long GraceMilliseconds = 1000;

    /// <summary>
    /// The number of unused connections that are guaranteed that time. If there are more, each refusal closes the
    /// oldest.
    /// </summary>
    private const int MaxSpared = 16;

    private static readonly Lock _gate = new();

    /// <summary>The connections that have made no request, oldest first.</summary>
    private static readonly LinkedList<Unused> _unused = [];

    /// <summary>Replaces Kestrel's transport by one with the limit.</summary>
    public static void Add(IServiceCollection services, ConnectionKind kind) =>
        services
            .RemoveAll<IConnectionListenerFactory>()
            .AddSingleton<IConnectionListenerFactory>(provider => new ConnectionLimit(
                ActivatorUtilities.CreateInstance<SocketTransportFactory>(provider),
                kind
            ))
            .AddSingleton<IStartupFilter, FirstRequestTracker>();

    public bool CanBind(EndPoint endpoint) => sockets.CanBind(endpoint);

    public async ValueTask<IConnectionListener> BindAsync(
        EndPoint endpoint,
        CancellationToken cancellationToken = default
    ) => new Listener(await sockets.BindAsync(endpoint, cancellationToken), kind);

    private static void CloseUnused()
    {
        for (var spared = MaxSpared; TakeOldest(spared) is { } unused; spared = int.MaxValue)
            unused.Connection.Abort();
    }

    /// <summary>
    /// Removes the oldest unused connection if its time is over, or if there are more than <paramref name="spared"/>.
    /// </summary>
    private static Unused? TakeOldest(int spared)
    {
        lock (_gate)
        {
            if (
                _unused.First?.Value is not { } oldest
                || (_unused.Count <= spared && Environment.TickCount64 - oldest.AcceptedAt < GraceMilliseconds)
            )
                return null;
            oldest.Remove();
            return oldest;
        }
    }

    /// <summary>The feature of a connection by which its first request is noted.</summary>
    private sealed class Unused(ConnectionContext connection)
    {
        private volatile LinkedListNode<Unused>? _node;

        public ConnectionContext Connection => connection;

        public long AcceptedAt { get; } = Environment.TickCount64;

        public void Add()
        {
            lock (_gate)
                _node = _unused.AddLast(this);
        }

        public void Remove()
        {
            // Every request gets here, but only the first takes the lock.
            if (_node is null)
                return;
            lock (_gate)
            {
                if (_node is { } node)
                    _unused.Remove(node);
                _node = null;
            }
        }
    }

    private sealed class FirstRequestTracker : IStartupFilter
    {
        public Action<IApplicationBuilder> Configure(Action<IApplicationBuilder> next) =>
            application =>
                next(
                    application.Use(serve =>
                        context =>
                        {
                            context.Features.Get<Unused>()?.Remove();
                            return serve(context);
                        }
                    )
                );
    }

    private sealed class Listener(IConnectionListener inner, ConnectionKind kind) : IConnectionListener
    {
        public EndPoint EndPoint => inner.EndPoint;

        public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default)
        {
            while (await inner.AcceptAsync(cancellationToken) is { } connection)
            {
                if (FileDescriptors.Admit(connection.Features.Get<IConnectionSocketFeature>()!.Socket, kind))
                {
                    var unused = new Unused(connection);
                    unused.Add();
                    connection.Features.Set(unused);
                    connection.ConnectionClosed.Register(unused.Remove);
                    return connection;
                }

                connection.Abort();
                await connection.DisposeAsync();
                CloseUnused();
            }

            return null;
        }

        public ValueTask UnbindAsync(CancellationToken cancellationToken = default) =>
            inner.UnbindAsync(cancellationToken);

        public ValueTask DisposeAsync() => inner.DisposeAsync();
    }
}
