using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Tests;

/// <summary>The PD of a cluster with one store, and its journal.</summary>
internal sealed class JournaledPd
{
    private static readonly PdConfig _config = new(1, APIVersion.V2) { SplitsKeyspaces = true };
    private byte _incarnations;

    public JournaledPd()
    {
        State = NewState();
        Persist(State.Start(ClusterInitialization.New(_config, Header.ClusterId)));
        Ask<PutStoreResponse>(
            new PutStoreRequest
            {
                Store = new Store { Id = 1, Address = "host:1" },
            }
        );
    }

    public static RequestHeader Header => new() { ClusterId = 42 };

    public PdState State { get; private set; }

    public List<IMessage> Journal { get; } = [];

    public DateTimeOffset Time { get; set; } = new(2030, 1, 1, 0, 30, 0, TimeSpan.Zero);

    public long Wall => Time.ToUnixTimeMilliseconds();

    public T Ask<T>(IPdRequest request)
    {
        request.Header = Header;
        return Process<T>(request);
    }

    public T Process<T>(object command)
    {
        var decision = State.Process(command, default, Wall)!.Value;
        Persist(decision.Events);
        return Assert.IsType<T>(decision.Response);
    }

    public void Restart(bool fromSnapshot)
    {
        var snapshot = State.ToSnapshot().Clone();
        State = NewState();
        if (fromSnapshot)
            State.Restore(snapshot);
        else
            Journal.ForEach(State.Apply);
        Persist(State.Start([]));
    }

    public void Persist(IEnumerable<IMessage> events)
    {
        foreach (var @event in events)
        {
            Journal.Add(@event.Descriptor.Parser.ParseFrom(@event.ToByteArray()));
            State.Apply(@event);
        }
    }

    private PdState NewState() => new(_config, ByteString.CopyFrom(_incarnations++));
}
