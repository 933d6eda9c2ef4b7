using System.Text;
using MySqlConnector;

namespace TiKvActors.Coprocessor.Tests.Tidb;

/// <summary>What a statement has returned.</summary>
/// <param name="Error">The code of its error, or 0.</param>
/// <param name="Rows">The sorted rows as text, or the error's message.</param>
/// <param name="Warnings">The codes of its warnings. Their number depends on how often an expression is evaluated.</param>
internal sealed record Answer(int Error, List<string> Rows, SortedSet<int> Warnings)
{
    public static async Task<Answer> OfAsync(MySqlConnection connection, string sql)
    {
        var answer = new Answer(0, [], []);
        try
        {
            using var command = new MySqlCommand($"{sql}; SHOW WARNINGS", connection);
            await using var reader = await command.ExecuteReaderAsync();
            if (sql.StartsWith("SELECT") || sql.StartsWith("EXPLAIN"))
            {
                while (await reader.ReadAsync())
                    answer.Rows.Add(string.Join('|', Enumerable.Range(0, reader.FieldCount).Select(i => TextOf(reader, i))));
                await reader.NextResultAsync();
            }

            while (await reader.ReadAsync())
                answer.Warnings.Add(reader.GetInt32(1));
            if (reader.RecordsAffected > 0)
                answer.Rows.Add($"{reader.RecordsAffected} rows");
        }
        catch (MySqlException e)
        {
            return new Answer(e.Number == 0 ? -1 : e.Number, [e.Message], []);
        }

        // These are about hints, and about functions that are not pushed down.
        answer.Warnings.ExceptWith([1105, 1815]);
        answer.Rows.Sort(StringComparer.Ordinal);
        return answer;
    }

    public bool HasResultOf(Answer other) => Error == other.Error && (Error != 0 || Rows.SequenceEqual(other.Rows));

    /// <summary>Describes the answer, without the rows that another one has, too.</summary>
    public string Beside(Answer other) =>
        $"error {Error}, warnings [{string.Join(' ', Warnings)}], {Rows.Count} rows: {string.Join("; ", Rows.Except(other.Rows).Take(3))}";

    private static string TextOf(MySqlDataReader reader, int column) => reader.IsDBNull(column) ? "NULL"
        : reader.GetFieldType(column) == typeof(decimal) ? reader.GetMySqlDecimal(column).ToString()
        : reader.GetValue(column) switch
        {
            byte[] bytes => $"'{Encoding.Latin1.GetString(bytes)}'",
            // Only aggregates arrive as doubles. Their last digits depend on the order of the additions.
            double real => $"{real + 0:G10}",
            var value => $"{value}",
        };
}
