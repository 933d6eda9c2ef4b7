using System.Text;
using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Persistence.Projections;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.ClusterSupport;

/// <summary>Writes the rows of a journal as the plugins do, but without an actor system.</summary>
internal sealed class JournalRows(ITransactionClient transactions, string keyPrefix = "akka/")
{
    /// <summary>The tag of all events.</summary>
    public const string Tag = "orders";

    private static readonly long _ticks = new DateTime(2020, 1, 2, 3, 4, 5).Ticks;

    public KeyLayout Keys { get; } = new(keyPrefix);

    /// <param name="events">Null for a rejected event.</param>
    public Task AppendAsync(string id, long previous, params IEnumerable<byte[]?> events)
    {
        LoadedEvent[] rows =
        [
            .. from entry in events.Index()
            where entry.Item is not null
            select new LoadedEvent(previous + entry.Index + 1, RowOf(entry.Item)),
        ];
        var writer = new EventWriter(transactions, Keys, new EventIndexes(transactions, Keys), listsAllEvents: false);
        return writer.WriteAsync(new Append(id, previous, previous + events.Count(), rows));
    }

    public Task SaveSnapshotAsync(string id, long sequenceNr, byte[] data) =>
        new SnapshotTable(transactions, Keys).SaveAsync(id, new(sequenceNr, _ticks, PayloadOf(data)), null, default);

    public Task PutProjectionAsync(string name, ProjectionState state) =>
        transactions.RunAsync(transaction => ProjectionTable.PutAsync(transaction, name, state, default));

    /// <summary>Returns an object as Akka's default serializer writes it.</summary>
    public static byte[] Json(string text) =>
        Encoding.UTF8.GetBytes($$"""{"$id":"1","$type":"Shop.Added, Shop","Text":"{{text}}"}""");

    private static Payload PayloadOf(byte[] data) => new() { SerializerId = 1, Data = ByteString.CopyFrom(data) };

    private static EventRow RowOf(byte[] data) =>
        new()
        {
            Payload = PayloadOf(data),
            Writer = "first-writer",
            Timestamp = _ticks,
            Tags = { Tag },
        };
}
