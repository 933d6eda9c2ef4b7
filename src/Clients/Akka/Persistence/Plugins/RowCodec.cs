using System.Runtime.Serialization;
using Akka.Actor;
using Akka.Persistence;
using Akka.Persistence.Journal;
using Akka.Serialization;
using Google.Protobuf;
using TiKvActors.Persistence.Rows;
using TiKvActors.Protocol;

namespace TiKvActors.Persistence.Plugins;

/// <summary>
/// Converts events and snapshots to rows with the application's serializers, whose exceptions reach the caller.
/// Thread-safe.
/// </summary>
internal sealed class RowCodec(ExtendedActorSystem system)
{
    private const int MaxEventBytes = RequestLimits.MaxEntryBytes - RequestLimits.MaxKeyBytes;

    public Payload Serialize(object value)
    {
        var serializer = system.Serialization.FindSerializerFor(value);
        var payload = new Payload
        {
            SerializerId = serializer.Identifier,
            Manifest = Serialization.ManifestFor(serializer, value) ?? "",
            Data = ByteString.CopyFrom(system.Serialization.Serialize(value)),
        };
        if (serializer is NewtonSoftJsonSerializer)
            CheckReadable(payload, value.GetType());
        return payload;
    }

    public object Deserialize(Payload payload) =>
        system.Serialization.Deserialize(payload.Data.ToByteArray(), payload.SerializerId, payload.Manifest);

    /// <exception cref="ArgumentException">The event or one of its tags is too large.</exception>
    public LoadedEvent ToRow(IPersistentRepresentation persistent)
    {
        var row = new EventRow
        {
            Writer = persistent.WriterGuid ?? "",
            Timestamp = persistent.Timestamp > 0 ? persistent.Timestamp : system.Scheduler.Now.UtcTicks,
        };
        if (persistent.Manifest is not null)
            row.Manifest = persistent.Manifest;

        // An adapter may tag an event that is tagged already.
        var value = persistent.Payload;
        for (; value is Tagged tagged; value = tagged.Payload)
            row.Tags.Add(tagged.Tags.Except(row.Tags));
        foreach (var tag in row.Tags)
            _ = KeyLayout.Encode(tag);
        row.Payload = Serialize(value);
        return row.CalculateSize() <= MaxEventBytes
            ? new LoadedEvent(persistent.SequenceNr, row)
            : throw new ArgumentException(
                $"the event has {row.CalculateSize()} bytes, but the limit is {MaxEventBytes}"
            );
    }

    public Persistent FromRow(string id, long sequenceNr, EventRow row) =>
        new(
            Deserialize(row.Payload),
            sequenceNr,
            id,
            row.HasManifest ? row.Manifest : null,
            isDeleted: false,
            ActorRefs.NoSender,
            row.Writer,
            row.Timestamp
        );

    /// <summary>Akka's default serializer writes some objects that it can't read.</summary>
    private void CheckReadable(Payload payload, Type type)
    {
        try
        {
            _ = Deserialize(payload);
        }
        catch (Exception e)
        {
            throw new SerializationException(
                $"Akka's default serializer could not recover this {type.Name}: use lists or arrays for collections, "
                    + $"and records instead of KeyValuePair, or bind another serializer. {e.Message}",
                e
            );
        }
    }
}
