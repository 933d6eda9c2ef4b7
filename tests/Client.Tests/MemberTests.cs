using TiKvActors.Client.Admin;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol;
using Verdict = TiKvActors.Protocol.MetaMembersResponse.Types.Verdict;

namespace TiKvActors.Client.Tests;

public class MemberTests
{
    private readonly FakeCluster _cluster = new();
    private readonly List<string> _asked = [];

    [Fact]
    public async Task Member_request_tries_each_endpoint_until_one_has_the_response()
    {
        _cluster.OnMembers = address =>
        {
            _asked.Add(address);
            return address switch
            {
                "n1:1" => throw new NodeUnreachableException(address, "refused"),
                "n2:2" => Task.FromResult(new MetaMembersResponse { Verdict = Verdict.Unknown, Reason = "no leader" }),
                _ => Task.FromResult(
                    new MetaMembersResponse { Members = { new MetaMembersResponse.Types.Member { Id = 7 } } }
                ),
            };
        };
        await using var client = Connect();
        Assert.Equal(7UL, Assert.Single(await client.Admin.Members.ListAsync()).Id);
        Assert.Equal(["n1:1", "n2:2", "n3:3"], _asked);
    }

    /// <summary>
    /// The refusal also shows that the earlier attempt had no effect: a change that was already made is accepted when
    /// it is repeated.
    /// </summary>
    [Fact]
    public async Task Member_change_that_is_refused_after_a_lost_response_has_failed()
    {
        _cluster.OnMembers = address =>
            address == "n1:1"
                ? throw new NodeUnreachableException(address, "broke")
                : Task.FromResult(
                    new MetaMembersResponse { Verdict = Verdict.Refused, Reason = "no majority would be left" }
                );
        await using var client = Connect();
        Assert.Contains(
            "no majority",
            (await Assert.ThrowsAsync<ServerErrorException>(() => client.Admin.Members.RemoveAsync(2))).Message
        );
        _cluster.OnMembers = _ =>
            Task.FromResult(new MetaMembersResponse { Verdict = Verdict.NotFound, Reason = "member 9" });
        await Assert.ThrowsAsync<NoSuchMemberException>(() => client.Admin.Members.RemoveAsync(9));
    }

    [Fact]
    public async Task Member_change_without_a_response_is_undetermined_but_a_member_list_times_out()
    {
        var unknown = new MetaMembersResponse { Verdict = Verdict.Unknown, Reason = "no majority answers" };
        _cluster.OnMembers = _ => Task.FromResult(unknown);
        await using var client = Connect(TimeSpan.FromMilliseconds(300));
        Assert.Contains(
            "no majority answers",
            (await Assert.ThrowsAsync<UndeterminedException>(() => client.Admin.Members.AddAsync(4, "n4:4"))).Message
        );
        await Assert.ThrowsAsync<DeadlineExceededException>(() => client.Admin.Members.ListAsync());
    }

    [Fact]
    public async Task Closed_client_throws_ObjectDisposedException()
    {
        _cluster.OnMembers = address => throw new NodeUnreachableException(address, "the client was closed");
        var members = Connect(TimeSpan.FromMilliseconds(300));
        await members.DisposeAsync();
        await Assert.ThrowsAsync<ObjectDisposedException>(() => members.Admin.Members.ListAsync());
        await Assert.ThrowsAsync<ObjectDisposedException>(() => members.Admin.Nodes.ListAsync());
    }

    [Fact]
    public async Task Member_change_that_reached_no_endpoint_is_not_undetermined()
    {
        _cluster.RefusesMemberRequests = true;
        await using var client = Connect();
        Assert.Contains(
            "refused",
            (
                await Assert.ThrowsAsync<ConnectionFailedException>(() => client.Admin.Members.AddAsync(4, "n4:4"))
            ).Message
        );
    }

    [Fact]
    public async Task A_malformed_address_is_not_sent()
    {
        await using var client = Connect();
        await Assert.ThrowsAsync<InvalidRequestException>(() => client.Admin.Members.AddAsync(4, "n4:x"));
        await Assert.ThrowsAsync<InvalidRequestException>(() => client.Admin.Members.ReplaceAsync(3, 4, ""));
    }

    private TikvClient Connect(TimeSpan? callTimeout = null) =>
        _cluster.NewClient(
            new TikvClientOptions
            {
                Endpoints = "n1:1,n2:2,n3:3",
                CallTimeout = callTimeout ?? TimeSpan.FromSeconds(20),
            }
        );
}
