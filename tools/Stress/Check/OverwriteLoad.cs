using System.Buffers.Binary;
using System.Diagnostics;
using System.Globalization;
using TiKvActors.Client;

namespace TiKvActors.Stress.Check;

/// <summary>
/// Overwrites a fixed set of raw keys with large values, one key after the other. The live data keeps its size, so disk
/// use levels off only if GC, compaction and the truncation of Raft logs keep up. Each key is read before it is
/// overwritten, so a lost write is noticed.
/// </summary>
internal sealed class OverwriteLoad(IRawClient client, int seed, Action<string> messages)
{
    private const int Keys = 4096;
    private const int ValueBytes = 4096;

    /// <summary>The version of a key that has no value.</summary>
    private const long Absent = 0;

    private static readonly TimeSpan _interval = TimeSpan.FromMilliseconds(30);

    /// <summary>The last version of each key whose write was acknowledged.</summary>
    private readonly long[] _acknowledged = new long[Keys];

    /// <summary>Versions whose write got no response. They may take effect at any time.</summary>
    private readonly HashSet<long> _undetermined = [];

    private readonly Random _random = new(seed);

    /// <summary>The number of acknowledged writes.</summary>
    public long Writes { get; private set; }

    /// <summary>A description of the first wrong value; null if none.</summary>
    public string? Loss { get; private set; }

    public async Task RunAsync(TimeSpan duration, CancellationToken cancellation)
    {
        var watch = Stopwatch.StartNew();
        using var timer = new PeriodicTimer(_interval);
        for (
            var version = Absent + 1;
            watch.Elapsed < duration && await timer.WaitForNextTickAsync(cancellation);
            version++
        )
        {
            try
            {
                await OverwriteAsync((int)(version % Keys), version, cancellation);
            }
            catch (UndeterminedException)
            {
                _undetermined.Add(version);
            }
            catch (TikvException e)
            {
                messages($"a raw call failed without effect: {e.Message}");
            }
        }
    }

    public async Task ReadAllAsync(CancellationToken cancellation)
    {
        for (var key = 0; key < Keys; key++)
            await ReadAsync(key, cancellation);
    }

    private static string NameOf(int key) => string.Create(CultureInfo.InvariantCulture, $"large-{key:D4}");

    private async Task OverwriteAsync(int key, long version, CancellationToken cancellation)
    {
        await ReadAsync(key, cancellation);
        var value = new byte[ValueBytes];
        _random.NextBytes(value);
        BinaryPrimitives.WriteInt64BigEndian(value, version);
        await client.PutAsync(NameOf(key), value, cancellationToken: cancellation);
        _acknowledged[key] = version;
        Writes++;
    }

    private async Task ReadAsync(int key, CancellationToken cancellation)
    {
        var found = await client.GetAsync(NameOf(key), cancellation) is { } value
            ? BinaryPrimitives.ReadInt64BigEndian(value)
            : Absent;
        if (found == _acknowledged[key] || _undetermined.Contains(found) || Loss is not null)
            return;
        Loss =
            $"{NameOf(key)} has version {found}, although the write of version {_acknowledged[key]} was acknowledged";
        messages(Loss);
    }
}
