using TiKvActors.Client;

namespace TiKvActors.Stress.Check;

/// <summary>
/// An <see cref="IRawClient"/> whose calls are recorded in a history. Results and exceptions are forwarded unchanged.
/// Thread-safe.
/// </summary>
internal sealed class RecordingClient(IRawClient client, HistoryWriter history, int number)
{
    private readonly CallRecorder _recorder = new(history, number);

    public Task<byte[]?> GetAsync(byte[] key) =>
        _recorder.RunAsync(
            HistoryKind.Get,
            json => HistoryWriter.WriteTexts(json, "keys", [key]),
            () => client.GetAsync(key),
            (json, value) => HistoryWriter.WriteTexts(json, "values", [value])
        );

    public Task PutAsync(byte[] key, byte[] value) =>
        _recorder.RunAsync(
            HistoryKind.Put,
            json =>
            {
                HistoryWriter.WriteTexts(json, "keys", [key]);
                HistoryWriter.WriteTexts(json, "values", [value]);
            },
            () => client.PutAsync(key, value)
        );

    public Task DeleteAsync(byte[] key) =>
        _recorder.RunAsync(
            HistoryKind.Delete,
            json => HistoryWriter.WriteTexts(json, "keys", [key]),
            () => client.DeleteAsync(key)
        );

    public Task<RawCasResult> CompareAndSwapAsync(byte[] key, byte[]? expected, byte[] value) =>
        _recorder.RunAsync(
            HistoryKind.CompareAndSwap,
            json =>
            {
                HistoryWriter.WriteTexts(json, "keys", [key]);
                HistoryWriter.WriteText(json, "expected", expected);
                HistoryWriter.WriteTexts(json, "values", [value]);
            },
            () => client.CompareAndSwapAsync(key, expected, value),
            (json, result) =>
            {
                json.WriteBoolean("swapped", result.Swapped);
                HistoryWriter.WriteText(json, "previous", result.Previous);
            }
        );

    public Task BatchPutAsync(IReadOnlyList<(byte[] Key, byte[] Value)> pairs) =>
        _recorder.RunAsync(
            HistoryKind.BatchPut,
            json =>
            {
                HistoryWriter.WriteTexts(json, "keys", pairs.Select(p => p.Key));
                HistoryWriter.WriteTexts(json, "values", pairs.Select(p => p.Value));
            },
            () => client.BatchPutAsync([.. pairs.Select(p => new RawKeyValue(p.Key, p.Value))])
        );

    public Task<IReadOnlyList<byte[]?>> BatchGetAsync(IReadOnlyList<byte[]> keys) =>
        _recorder.RunAsync(
            HistoryKind.BatchGet,
            json => HistoryWriter.WriteTexts(json, "keys", keys),
            () => client.BatchGetAsync([.. keys.Select(k => (TikvBytes)k)]),
            (json, values) => HistoryWriter.WriteTexts(json, "values", values)
        );

    /// <param name="limit">At least 1.</param>
    public Task<List<Pair>> ScanAsync(byte[] start, byte[] end, int limit, bool reverse) =>
        _recorder.RunAsync(
            HistoryKind.Scan,
            json =>
            {
                HistoryWriter.WriteText(json, "start", start);
                HistoryWriter.WriteText(json, "end", end);
                json.WriteNumber("limit", limit);
                json.WriteBoolean("reverse", reverse);
            },
            async () =>
                await client.ScanAsync(start, end, new ScanOptions { Limit = limit, Reverse = reverse }).ToListAsync(),
            (json, pairs) =>
            {
                HistoryWriter.WriteTexts(json, "keys", pairs.Select(p => p.Key));
                HistoryWriter.WriteTexts(json, "values", pairs.Select(p => p.Value));
            }
        );
}
