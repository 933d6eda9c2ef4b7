using System.Globalization;
using System.Text;
using TiKvActors.Client;

namespace TiKvActors.Faults;

/// <summary>
/// Writers that each use their own keys and know which values these may have: the last acknowledged one, or one from a
/// later attempt whose outcome is unknown. A call that reports a failure without effect must not have had any effect.
/// </summary>
internal sealed class Load(int writers, int seed)
{
    private const int KeysOfABatch = 8;

    private readonly Writer[] _writers = Enumerable.Range(0, writers).Select(i => new Writer(i, seed)).ToArray();

    public long Acknowledged => _writers.Sum(w => Volatile.Read(ref w.Acknowledgements));

    /// <summary>
    /// The number of attempts with an unknown outcome for which <see cref="VerifyAsync"/> found that they had taken
    /// effect.
    /// </summary>
    public int UnknownThatHappened { get; private set; }

    public int UnknownThatDidNot { get; private set; }

    /// <summary>Every writer writes until its first failure, or until it is stopped.</summary>
    public Task RunAsync(IRawClient client, CancellationToken stop) =>
        Task.WhenAll(_writers.Select(w => w.RunAsync(client, stop)));

    /// <summary>
    /// Every writer writes until it is stopped. After a failure it reads its keys to determine whether the write has
    /// taken effect, checks that this is what the failure said, and continues.
    /// </summary>
    /// <exception cref="LostWriteException"/>
    public Task GoOnAsync(IRawClient client, CancellationToken stop) =>
        Task.WhenAll(_writers.Select(w => w.GoOnAsync(client, stop)));

    /// <summary>The number of writes that failed without effect, and said so.</summary>
    public int Failed => _writers.Sum(w => Volatile.Read(ref w.Failures));

    /// <summary>
    /// Checks that every acknowledged write is stored, and that every other write is stored completely or not at all.
    /// </summary>
    /// <exception cref="LostWriteException"/>
    public async Task VerifyAsync(IRawClient client)
    {
        var keys = _writers.SelectMany(w => w.Keys).ToList();
        var values = await client.BatchGetAsync(keys.Select(k => (TikvBytes)Encoding.UTF8.GetBytes(k)).ToList());
        var stored = keys.Zip(values, (key, value) =>
                (key, value: value is null ? null : Encoding.UTF8.GetString(value))
            )
            .ToDictionary(p => p.key, p => p.value);
        foreach (var writer in _writers)
        {
            if (writer.Settle(stored) is not { } happened)
                continue;
            if (happened)
                UnknownThatHappened++;
            else
                UnknownThatDidNot++;
        }
    }

    private sealed class Writer
    {
        private readonly int _kind;
        private readonly Random _random;
        private string? _acknowledged;
        private string? _attempted;
        private bool _isUnknown;
        private int _number;

        /// <summary>
        /// The values of the attempts with an unknown outcome since the last acknowledged write. If a read doesn't find
        /// such a value, it can still appear later: a log entry that waits for a disk is committed when the disk works
        /// again. It can't appear after the next acknowledged write, because that write comes later in the log.
        /// </summary>
        private readonly HashSet<string> _mayStillHappen = [];

        /// <summary>The outcomes of the last attempts, for error messages.</summary>
        private readonly Queue<string> _outcomes = [];

        public long Acknowledgements;
        public int Failures;

        public Writer(int index, int seed)
        {
            _kind = index % 3;
            _random = new Random(HashCode.Combine(seed, index));
            Keys = Enumerable
                .Range(0, _kind == 1 ? KeysOfABatch : 1)
                .Select(k => string.Create(CultureInfo.InvariantCulture, $"key/{k}/{index}"))
                .ToArray();
        }

        public string[] Keys { get; }

        public async Task GoOnAsync(IRawClient client, CancellationToken stop)
        {
            while (!stop.IsCancellationRequested)
            {
                await RunAsync(client, stop);
                while (!stop.IsCancellationRequested && !await TrySettleAsync(client, stop))
                {
                    // The keys can't be read, so the fault continues: retry.
                }
            }
        }

        private async Task<bool> TrySettleAsync(IRawClient client, CancellationToken stop)
        {
            try
            {
                var values = await client.BatchGetAsync(Keys.Select(k => (TikvBytes)Bytes(k)).ToList(), stop);
                Settle(
                    Keys.Zip(values)
                        .ToDictionary(p => p.First, p => p.Second is { } value ? Encoding.UTF8.GetString(value) : null)
                );
                return true;
            }
            catch (Exception e) when (e is TikvException or OperationCanceledException)
            {
                return false;
            }
        }

        public async Task RunAsync(IRawClient client, CancellationToken stop)
        {
            while (!stop.IsCancellationRequested && !_isUnknown)
            {
                _attempted =
                    _random.Next(5) == 0 && _kind == 0
                        ? null
                        : string.Create(
                            CultureInfo.InvariantCulture,
                            $"{++_number}{new string('.', _random.Next(400))}"
                        );
                _isUnknown = true;
                try
                {
                    await WriteAsync(client, stop);
                    _acknowledged = _attempted;
                    _isUnknown = false;
                    _mayStillHappen.Clear();
                    Note("acknowledged");
                    Interlocked.Increment(ref Acknowledgements);
                }
                catch (UndeterminedException e)
                {
                    _mayStillHappen.Add(Name(_attempted));
                    Note($"unknown ({e.Message})");
                    return;
                }
                catch (Exception e) when (e is TikvException or OperationCanceledException)
                {
                    _isUnknown = false;
                    Note($"refused ({e.Message})");
                    Interlocked.Increment(ref Failures);
                    return;
                }
                catch (SwapLateException late)
                {
                    _isUnknown = false;
                    _acknowledged = late.Found;
                    Note($"not done, {Brief(late.Found)} has happened meanwhile");
                    return;
                }
            }
        }

        /// <returns>Whether the attempt with an unknown outcome has taken effect; null if none.</returns>
        public bool? Settle(Dictionary<string, string?> stored)
        {
            var found = stored[Keys[0]];
            if (Keys.Any(k => stored[k] != found))
                throw new LostWriteException(
                    $"a batch is there in parts: {string.Join(", ", Keys.Select(k => $"{k} = {Brief(stored[k])}"))}"
                );
            var wasUnknown = _isUnknown;
            var happened = wasUnknown && found == _attempted;
            if (!happened && found != _acknowledged && !_mayStillHappen.Contains(Name(found)))
                throw new LostWriteException(
                    $"{Keys[0]} is {Brief(found)}, "
                        + "acknowledged was "
                        + $"{Brief(_acknowledged)}{(wasUnknown ? $", then attempted {Brief(_attempted)}" : "")}"
                );
            _acknowledged = found;
            _isUnknown = false;
            if (wasUnknown)
                Note(happened ? "there when read" : "not there when read");
            return wasUnknown ? happened : null;
        }

        private async Task WriteAsync(IRawClient client, CancellationToken stop)
        {
            switch (_kind)
            {
                case 0 when _attempted is null:
                    await client.DeleteAsync(Bytes(Keys[0]), stop);
                    break;
                case 0:
                    await client.PutAsync(Bytes(Keys[0]), Bytes(_attempted), null, stop);
                    break;
                case 1:
                    await client.BatchPutAsync(
                        Keys.Select(k => new RawKeyValue(Bytes(k), Bytes(_attempted!))).ToList(),
                        null,
                        stop
                    );
                    break;
                default:
                    var result = await client.CompareAndSwapAsync(
                        Bytes(Keys[0]),
                        _acknowledged is { } expected ? Bytes(expected) : null,
                        Bytes(_attempted!),
                        null,
                        stop
                    );
                    if (result.Swapped)
                        break;
                    var found = result.Previous is { } bytes ? Encoding.UTF8.GetString(bytes) : null;
                    if (found != _acknowledged && _mayStillHappen.Contains(Name(found)))
                        throw new SwapLateException(found);
                    throw new LostWriteException(
                        $"{Keys[0]} is {Brief(found)}, acknowledged was {Brief(_acknowledged)}, "
                            + $"to be {Brief(_attempted)}; before: {string.Join(", ", _outcomes)}"
                    );
            }
        }

        private void Note(string outcome)
        {
            const int Kept = 6;
            _outcomes.Enqueue($"{Brief(_attempted)} {outcome}");
            if (_outcomes.Count > Kept)
                _outcomes.Dequeue();
        }

        private static string Name(string? value) => value ?? "";

        private static string Brief(string? value) => value?.TrimEnd('.') ?? "absent";

        private static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);
    }
}

/// <summary>
/// Thrown when a swap fails because an attempt with an unknown outcome has taken effect since its key was read.
/// </summary>
internal sealed class SwapLateException(string? found) : Exception
{
    public string? Found => found;
}

/// <summary>Thrown when an acknowledged write is lost.</summary>
internal sealed class LostWriteException(string message) : Exception(message);
