using Google.Protobuf;
using TiKvActors.ActorProtocol;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Actors.Tests.Clients;

public class RequestBuilderTests
{
    [Fact]
    public void Raw_key_gets_the_prefix_of_its_keyspace_and_mode()
    {
        var request = new RawRequests(keyspace: 0x0203).Get("k");
        Assert.Equal("r\0\u0002\u0003k", request.Key.ToStringUtf8());
        Assert.Equal(new Context { ApiVersion = APIVersion.V2, KeyspaceId = 0x0203 }, request.Context);
        Assert.Equal("k", new RawRequests(apiMode: APIVersion.V1Ttl).Get("k").Key.ToStringUtf8());
    }

    [Fact]
    public void Strings_and_bytes_give_the_same_request_and_are_copied()
    {
        var raw = new RawRequests();
        var array = "é"u8.ToArray();
        RawGetRequest[] requests =
        [
            raw.Get("é"u8),
            raw.Get(array),
            raw.Get(new ReadOnlyMemory<byte>(array)),
            raw.Get(ByteString.CopyFrom(array)),
        ];
        var put = raw.Put("k", array);
        array[0] = 0;
        Assert.All(requests, request => Assert.Equal(raw.Get("é"), request));
        Assert.Equal("é", put.Value.ToStringUtf8());
    }

    [Fact]
    public void Range_without_bounds_stays_inside_the_keyspace()
    {
        var raw = new RawRequests(keyspace: 7);
        var all = raw.DeleteRange(default, default);
        Assert.Equal(("r\0\0\u0007", "r\0\0\u0008"), (all.StartKey.ToStringUtf8(), all.EndKey.ToStringUtf8()));
        Assert.Equal(all.EndKey, raw.ScanPrefix(new byte[] { 0xFF, 0xFF }).EndKey);
        Assert.Equal(raw.Get("b").Key, raw.ScanPrefix(new byte[] { (byte)'a', 0xFF }).EndKey);
    }

    [Fact]
    public void Invalid_arguments_are_refused()
    {
        var raw = new RawRequests();
        Action[] calls =
        [
            () => _ = new RawRequests(7, APIVersion.V1),
            () => _ = new RawRequests(1 << 24),
            () => _ = new RawRequests(0, APIVersion.V3),
            () => raw.Get(""),
            () => raw.Get((string)null!),
            () => raw.Get("\ud800"),
            () => raw.Get(new byte[8193]),
            () => raw.BatchGet(),
            () => raw.Put("k", (byte[])null!),
            () => raw.Put("k", "v", TimeSpan.Zero),
            () => raw.Scan("b", "a"),
            () => raw.Scan("a", "b", limit: 0),
            () => Begun().Requests.Lock(["k"], TimeSpan.FromSeconds(-1)),
        ];
        Assert.All(calls, call => Assert.ThrowsAny<ArgumentException>(call));
    }

    [Fact]
    public void Transaction_takes_only_the_responses_of_its_own_session()
    {
        var requests = new TxnRequests();
        Assert.False(requests.Observe(new TxnBeginResponse { Session = Begun().Session }));
        Assert.Throws<InvalidOperationException>(() => requests.Get("k"));

        (requests, _) = Begun();
        requests.Lock(["k"]);
        Assert.False(requests.Observe(new TxnLockResponse { Session = Begun().Session, Error = new() }));
        Assert.Equal(1u, requests.Commit().Writes);
        Assert.Throws<InvalidOperationException>(() => requests.Begin());
    }

    [Fact]
    public void Outcome_names_the_primary_key_and_never_guesses_it()
    {
        var (requests, session) = Begun();
        Assert.Throws<InvalidOperationException>(requests.Outcome);
        requests.Lock(["refused"]);
        requests.Put("k", "v");
        Assert.Equal(
            new TxnOutcomeRequest { StartTimestamp = 5, PrimaryKey = ByteString.CopyFromUtf8("refused") },
            requests.Outcome()
        );

        requests.Observe(new TxnLockResponse { Session = session, Error = new() });
        Assert.Throws<InvalidOperationException>(requests.Outcome);
        requests.Observe(new TxnPutResponse { Session = session, PrimaryKey = ByteString.CopyFromUtf8("k") });
        Assert.Equal("k", requests.Outcome().PrimaryKey.ToStringUtf8());
    }

    private static (TxnRequests Requests, string Session) Begun()
    {
        var requests = new TxnRequests();
        var session = $"any01-{requests.Begin().Id}";
        Assert.True(requests.Observe(new TxnBeginResponse { Session = session, StartTimestamp = 5 }));
        return (requests, session);
    }
}
