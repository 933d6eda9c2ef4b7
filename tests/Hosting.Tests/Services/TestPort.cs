using System.Buffers;
using System.IO.Pipelines;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using TiKvActors.Cluster.Access;
using TiKvActors.Node.Access;
using TiKvActors.Node.Grpc.Admission;
using TiKvActors.Protocol;

namespace TiKvActors.Hosting.Tests.Services;

/// <summary>The admission of a small node, without a network. The users shop, blog and admin have grants.</summary>
internal sealed class TestPort : IAsyncDisposable
{
    private readonly NodeAccessControl _access;
    private readonly PortAdmission _admission;

    public TestPort()
    {
        _access = new NodeAccessControl(
            () => throw new InvalidOperationException("the test has no actor system"),
            directory: "",
            hasTls: true,
            TimeSpan.FromHours(1)
        );
        Grant[] grants =
        [
            new() { User = "shop", Privilege = Grant.Types.Privilege.Write },
            new() { User = "blog", Privilege = Grant.Types.Privilege.Write },
            new() { User = "admin", Privilege = Grant.Types.Privilege.Admin },
        ];
        _access.Learn(new AccessPolicy { IsEnabled = true, Grants = { grants } });
        _admission = new PortAdmission(receivingBytes: 48 << 20, requestBytes: 24 << 20, _access, Time);
    }

    public VirtualTime Time { get; } = new();

    public void RevokeAllGrants() => _access.Learn(new AccessPolicy { IsEnabled = true });

    public RequestReader Open(string user, byte[] body) =>
        Open(user, PipeReader.Create(new ReadOnlySequence<byte>(body)));

    public RequestReader Open(string user, PipeReader body)
    {
        var http = new DefaultHttpContext();
        http.Request.Headers.GrpcEncoding = "gzip";
        http.Features.Set<IRequestBodyPipeFeature>(new Body(body));
        var account = new CallAccount(_admission, new Caller(CallerKind.User, user), "test", isForRegions: true);
        return new RequestReader(http, account, int.MaxValue, Time);
    }

    /// <summary>Opens a connection that stays open, unless the port closes it.</summary>
    public bool TryConnect(string user)
    {
        var connection = new DefaultConnectionContext();
        connection.Features.Set(new Caller(CallerKind.User, user));
        return !_admission.ServeAsync(connection, _ => new TaskCompletionSource().Task).IsCompleted;
    }

    public async ValueTask DisposeAsync()
    {
        _admission.Dispose();
        await _access.DisposeAsync();
    }

    private sealed record Body(PipeReader Reader) : IRequestBodyPipeFeature;
}
