using System.Collections.Concurrent;
using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Grpc.Web;

/// <summary>
/// Closes new connections when file descriptors are short (<see cref="FileDescriptors"/>). It checks each one before the next is accepted.
/// Kestrel's own limit acts later, on another thread, so a burst of connections would get past it. A refusal also closes the process's
/// connections that have never made a request, so that the refused client finds room when it tries again.
/// </summary>
internal sealed class ConnectionLimit(SocketTransportFactory sockets, ConnectionKind kind)
    : IConnectionListenerFactory, IConnectionListenerFactorySelector
{
    /// <summary>The time that a connection has for its first request, in milliseconds, while descriptors are short.</summary>
    private const long GraceMilliseconds = 1000;

    private static readonly ConcurrentDictionary<Unused, byte> _unused = new();
    private static long _nextSweep;

    /// <summary>Replaces Kestrel's transport by one with the limit.</summary>
    public static void Add(IServiceCollection services, ConnectionKind kind) => services
        .RemoveAll<IConnectionListenerFactory>()
        .AddSingleton<IConnectionListenerFactory>(
            provider => new ConnectionLimit(ActivatorUtilities.CreateInstance<SocketTransportFactory>(provider), kind))
        .AddSingleton<IStartupFilter, RequestNotes>();

    public bool CanBind(EndPoint endpoint) => sockets.CanBind(endpoint);

    public async ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default) =>
        new Listener(await sockets.BindAsync(endpoint, cancellationToken), kind);

    private static void CloseUnused()
    {
        var now = Environment.TickCount64;
        if (now < Volatile.Read(ref _nextSweep))
            return;
        Volatile.Write(ref _nextSweep, now + (GraceMilliseconds / 10));
        foreach (var (unused, _) in _unused)
        {
            if (now - unused.AcceptedAt >= GraceMilliseconds && unused.TryRemove())
                unused.Connection.Abort();
        }
    }

    /// <summary>The feature of a connection by which its first request is noted.</summary>
    private sealed class Unused(ConnectionContext connection)
    {
        private int _isRemoved;

        public ConnectionContext Connection => connection;

        public long AcceptedAt { get; } = Environment.TickCount64;

        public bool TryRemove() => Interlocked.Exchange(ref _isRemoved, 1) == 0 && _unused.TryRemove(this, out _);
    }

    private sealed class RequestNotes : IStartupFilter
    {
        public Action<IApplicationBuilder> Configure(Action<IApplicationBuilder> next) => application => next(application.Use(
            serve => context =>
            {
                context.Features.Get<Unused>()?.TryRemove();
                return serve(context);
            }));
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
                    _unused[unused] = 0;
                    connection.Features.Set(unused);
                    connection.ConnectionClosed.Register(() => unused.TryRemove());
                    return connection;
                }

                connection.Abort();
                await connection.DisposeAsync();
                CloseUnused();
            }

            return null;
        }

        public ValueTask UnbindAsync(CancellationToken cancellationToken = default) => inner.UnbindAsync(cancellationToken);

        public ValueTask DisposeAsync() => inner.DisposeAsync();
    }
}
