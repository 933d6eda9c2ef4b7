using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Tests;

/// <summary>Tests what PD answers about the nodes that may run it.</summary>
public sealed class PdMembersTests
{
    private readonly List<IMessage> _journal = [];
    private readonly List<MetaMember> _group = [new() { Id = 3, Address = "a:1" }, new() { Id = 5, Address = "b:1" }];
    private PdState _pd;

    public PdMembersTests() =>
        _pd = Start("a:1", "http://a:2379", ClusterInitialization.New(new PdConfig(1, APIVersion.V2), 42));

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Client_urls_are_kept_when_PD_moves(bool throughSnapshot)
    {
        Assert.Equal("3 a:1 http://a:2379*, 5 b:1 ", Members());
        Assert.Equal("3 a:1 http://a:2379*, 5 b:1 http://b:7", Members(From("b:1", "http://b:7")));
        Members(From("a:1", "http://a:2379"));
        Move(throughSnapshot, "b:1", "http://b:8");
        Assert.Equal("3 a:1 http://a:2379, 5 b:1 http://b:8*", Members());
    }

    [Fact]
    public void A_url_is_recorded_when_it_changes()
    {
        for (var i = 0; i < 3; i++)
            Members(From("b:1", "http://b:7"));
        Members(From("b:1", "http://b:8"));
        Assert.Equal(
            ["http://b:7", "http://b:8"],
            _journal.OfType<MemberUrlsChanged>().Select(e => e.Member.ClientUrls.Single())
        );
        Assert.Equal("3 a:1 http://a:2379*, 5 b:1 http://b:8", Members());
    }

    [Fact]
    public void Url_of_a_node_is_known_before_the_node_becomes_a_member()
    {
        Assert.Equal("3 a:1 http://a:2379*, 5 b:1 ", Members(From("c:1", "http://c:7")));
        _group.Add(new MetaMember { Id = 6, Address = "c:1" });
        Assert.Equal("3 a:1 http://a:2379*, 5 b:1 , 6 c:1 http://c:7", Members());
    }

    [Fact]
    public void The_leader_is_listed_even_if_its_node_has_left_the_group()
    {
        _group.RemoveAt(0);
        Assert.Equal("5 b:1 , 6 a:1 http://a:2379*", Members());
    }

    private static Member From(string address, string url) =>
        new() { PeerUrls = { $"tcp://{address}" }, ClientUrls = { url } };

    /// <returns>Id, address and client URLs of each member, with a star at the leader.</returns>
    private string Members(Member? from = null)
    {
        var decision = _pd.Process(new GetMembersRequest { From = from }, default, wall: 0)!.Value;
        Persist(decision.Events);
        var response = Assert.IsType<GetMembersResponse>(decision.Response);
        return string.Join(
            ", ",
            response.Members.Select(m =>
                $"{m.MemberId} {m.PeerUrls.Single()["tcp://".Length..]} "
                + $"{string.Join(' ', m.ClientUrls)}{(m.Equals(response.Leader) ? "*" : "")}"
            )
        );
    }

    private void Move(bool throughSnapshot, string address, string url)
    {
        var snapshot = PlacementSnapshot.Parser.ParseFrom(_pd.ToSnapshot().ToByteArray());
        _pd = Start(address, url, [], pd =>
        {
            if (throughSnapshot)
                pd.Restore(snapshot);
            else
                _journal.ForEach(pd.Apply);
        });
    }

    private PdState Start(
        string address,
        string url,
        IReadOnlyList<IMessage> initialEvents,
        Action<PdState>? recover = null
    )
    {
        var config = new PdConfig(1, APIVersion.V2, Address: address) { ClientUrl = url };
        _pd = new PdState(config, ByteString.CopyFromUtf8(address), () => _group);
        recover?.Invoke(_pd);
        Persist(_pd.Start(initialEvents));
        return _pd;
    }

    private void Persist(IEnumerable<IMessage> events)
    {
        foreach (var e in events)
        {
            _journal.Add(e);
            _pd.Apply(e);
        }
    }
}
