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
    public static string Key(int shift) => string.Create(CultureInfo.InvariantCulture, $"rota-{shift:D4}");

    public async Task RunAsync(ITransactionClient client, TransactionIsolation isolation)
    {
        var options = new TransactionOptions { Isolation = isolation, Pessimistic = random.Next(3) == 0 };
        var began = HistoryWriter.Now;
        await using var transaction = await client.BeginAsync(options);
        var (keys, found) = await ScanAsync(transaction);

        var written = new string?[keys.Count];
        foreach (var i in Enumerable.Range(0, random.Next(3)).Select(_ => random.Next(keys.Count)).Distinct())
        {
            written[i] = newId();
            if (found[i] is { } version)
                await transaction.DeleteAsync($"{keys[i]}/{version}");
            await transaction.InsertAsync($"{keys[i]}/{written[i]}", "");
        }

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
        return (keys, keys.ConvertAll(key => versions.GetValueOrDefault(key)));
    }

    private static byte[]? ToBytes(string? text) => text is null ? null : Encoding.ASCII.GetBytes(text);
}
