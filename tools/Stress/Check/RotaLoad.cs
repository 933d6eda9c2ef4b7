using System.Globalization;
using System.Text;
using System.Text.Json;
using TiKvActors.Client;

namespace TiKvActors.Stress.Check;

/// <summary>
/// Runs the transactions of one client that need serializability. Each scans a few neighbouring shifts of a rota, and
/// hands one or two of them over. A shift is a row whose key ends with its version, so a change deletes one key and
/// inserts a new one, which no reader has seen. The history has the shift as the key, and the version as its value.
/// </summary>
internal sealed class RotaLoad(CallRecorder recorder, Random random, int shifts, Func<string> newId)
{
    private const int Desks = 6;

    public static string Key(int shift) => string.Create(CultureInfo.InvariantCulture, $"rota-{shift:D4}");

    /// <param name="isolation">Null: the client's default, which must be serializable.</param>
    public async Task RunAsync(ITransactionClient client, TransactionIsolation? isolation = null)
    {
        var options = new TransactionOptions { Isolation = isolation, Pessimistic = random.Next(3) == 0 };
        var began = HistoryWriter.Now;
        await using var transaction = await client.BeginAsync(options);
        var (keys, found) = await ScanAsync(transaction);
        var changed = Enumerable.Range(0, random.Next(3)).Select(_ => random.Next(keys.Count)).Distinct();
        await HandOverAsync(transaction, began, keys, found, changed);
    }

    /// <summary>
    /// Treats the rows as a queue of jobs, and hands over the first shifts that aren't locked. A job that is completed
    /// twice is a lost update of its shift, and one that vanishes is a stale read.
    /// </summary>
    public async Task ClaimAsync(ITransactionClient client)
    {
        var began = HistoryWriter.Now;
        await using var transaction = await client.BeginAsync(new TransactionOptions { Pessimistic = true });
        var range = new KeyRange(Key(random.Next(shifts)), Key(shifts));
        var jobs = await transaction.LockAvailableAsync(range, limit: random.Next(1, 4));
        var rows = jobs.Select(job => job.KeyString.Split('/')).ToList();
        var keys = rows.ConvertAll(row => row[0]);
        var found = rows.ConvertAll<string?>(row => row[1]);
        if (rows.Count > 0)
            await HandOverAsync(transaction, began, keys, found, Enumerable.Range(0, rows.Count));
    }

    /// <summary>
    /// Reads a few desks by their keys, and takes the first. In one region, the reads are validated by a one-phase
    /// commit. There are few desks, so that a missed conflict soon makes a write skew.
    /// </summary>
    public async Task TakeDeskAsync(ITransactionClient client)
    {
        var began = HistoryWriter.Now;
        await using var transaction = await client.BeginAsync();
        var keys = Enumerable.Range(0, 3).Select(_ => $"rota/desk-{random.Next(Desks)}").Distinct().ToList();
        var values = await transaction.BatchGetAsync([.. keys.Select(key => (TikvBytes)key)]);
        var written = new string?[keys.Count];
        written[0] = newId();
        await transaction.PutAsync(keys[0], written[0]!);
        var found = values.Select(value => value is null ? null : Encoding.ASCII.GetString(value)).ToList();
        await CommitAsync(transaction, began, keys, found, written);
    }

    /// <param name="changed">The positions of the shifts that get a new version.</param>
    private async Task HandOverAsync(
        ITransaction transaction,
        long began,
        List<string> keys,
        List<string?> found,
        IEnumerable<int> changed
    )
    {
        var written = new string?[keys.Count];
        foreach (var i in changed)
        {
            written[i] = newId();
            if (found[i] is { } version)
                await transaction.DeleteAsync($"{keys[i]}/{version}");
            await transaction.InsertAsync($"{keys[i]}/{written[i]}", "");
        }

        await CommitAsync(transaction, began, keys, found, written);
    }

    private async Task CommitAsync(
        ITransaction transaction,
        long began,
        List<string> keys,
        List<string?> found,
        string?[] written
    )
    {
        void Describe(Utf8JsonWriter json)
        {
            json.WriteNumber("began", began);
            json.WriteBoolean("serializable", true);
            HistoryWriter.WriteTexts(json, "keys", keys.Select(ToBytes));
            HistoryWriter.WriteTexts(json, "values", found.Select(ToBytes));
            HistoryWriter.WriteTexts(json, "written", written.Select(ToBytes));
        }

        await recorder.RunAsync(HistoryKind.Transaction, Describe, () => transaction.CommitAsync());
    }

    /// <returns>The shifts as far as the scan got, and their versions.</returns>
    private async Task<(List<string> Keys, List<string?> Found)> ScanAsync(ITransaction transaction)
    {
        var first = random.Next(shifts);
        var end = Math.Min(shifts, first + random.Next(2, 6));
        var keys = Enumerable.Range(first, end - first).Select(Key).ToList();
        var options = new ScanOptions { Reverse = random.Next(2) == 0, Limit = random.Next(3) == 0 ? 2 : null };
        var pairs = await transaction.ScanAsync(Key(first), Key(end), options).ToListAsync();
        var rows = pairs.ConvertAll(pair => pair.KeyString.Split('/'));
        if (options.Reverse)
            keys.Reverse();
        if (rows.Count == options.Limit)
            keys = keys[..(keys.IndexOf(rows[^1][0]) + 1)];
        // Two rows of one shift make a version that nobody has written.
        var versions = rows.GroupBy(row => row[0], row => row[1]).ToDictionary(g => g.Key, g => string.Join('+', g));
        // So does a wrong count.
        var checksCount = !options.Reverse && random.Next(2) == 0;
        if (checksCount && await transaction.CountAsync(new(Key(first), Key(end)), options.Limit) != rows.Count)
            versions[keys[0]] = "miscounted";
        return (keys, keys.ConvertAll(key => versions.GetValueOrDefault(key)));
    }

    private static byte[]? ToBytes(string? text) => text is null ? null : Encoding.ASCII.GetBytes(text);
}
