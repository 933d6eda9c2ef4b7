using Google.Protobuf;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// Keeps the addresses of the other stores, as PD last reported them, so that a store finds its peers without PD. They
/// are in the file <c>stores</c> of the data directory (a <see cref="KnownStores"/> message). The file is only a hint,
/// so it is always replaced as a whole and not synced.
/// </summary>
internal sealed class StoreAddressFile(
    string file,
    IReadOnlyList<Protocol.Metapb.Store> atStart,
    Exception? damage = null
)
{
    /// <summary>
    /// The error if the file could not be read, otherwise null. After an error, the table is empty until PD reports the
    /// stores again.
    /// </summary>
    public Exception? Damage { get; } = damage;

    /// <summary>
    /// When this store last heard from each other one, in Unix milliseconds. Only the store's actor uses it.
    /// </summary>
    public Dictionary<ulong, long> HeardAt { get; private init; } = [];

    public sealed record Written;

    /// <summary>Loads the file. Blocks while it reads the disk.</summary>
    /// <exception cref="IOException"/>
    public static StoreAddressFile Load(string directory)
    {
        var file = Path.Combine(directory, "stores");
        if (!File.Exists(file))
            return new StoreAddressFile(file, []);
        var bytes = File.ReadAllBytes(file);
        try
        {
            var known = KnownStores.Parser.Parse(bytes);
            return new StoreAddressFile(file, [.. known.Stores]) { HeardAt = new(known.HeardAt) };
        }
        catch (InvalidDataException e)
        {
            // The file isn't synced, so it may have any contents after the machine has crashed.
            return new StoreAddressFile(file, [], e);
        }
    }

    public IReadOnlyList<Protocol.Metapb.Store> Read() => atStart;

    public void Write(IReadOnlyList<Protocol.Metapb.Store> stores, OwnerActorContext host)
    {
        var bytes = new KnownStores { Stores = { stores }, HeardAt = { HeardAt } }.ToByteArray();
        host.RunSlow("writing the table of stores", () =>
        {
            try
            {
                var temporary = file + ".tmp";
                File.WriteAllBytes(temporary, bytes);
                File.Move(temporary, file, overwrite: true);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                host.Log.StoresFileNotWritten(file, e);
            }

            return new Written();
        });
    }
}
