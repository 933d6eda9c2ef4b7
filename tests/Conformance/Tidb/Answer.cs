using System.Text;
using MySqlConnector;

namespace TiKvActors.Conformance.Tidb;

/// <summary>What a statement has returned.</summary>
/// <param name="Error">The code of its error, or 0.</param>
/// <param name="Rows">The sorted rows as text, or the error's message.</param>
/// <param name="Warnings">
/// The codes of its warnings. Their number depends on how often an expression is evaluated.
/// </param>
internal sealed record Answer(int Error, List<string> Rows, SortedSet<int> Warnings)
{
    public static async Task<Answer> OfAsync(MySqlConnection connection, string sql)
    {
        var response = new Answer(0, [], []);
        try
        {
            using var command = new MySqlCommand($"{sql}; SHOW WARNINGS", connection);
            await using var reader = await command.ExecuteReaderAsync();
            if (sql.StartsWith("SELECT") || sql.StartsWith("EXPLAIN"))
            {
                while (await reader.ReadAsync())
                    response.Rows.Add(
                        string.Join('|', Enumerable.Range(0, reader.FieldCount).Select(i => TextOf(reader, i)))
                    );
                await reader.NextResultAsync();
            }

            while (await reader.ReadAsync())
                response.Warnings.Add(reader.GetInt32(1));
            if (reader.RecordsAffected > 0)
                response.Rows.Add($"{reader.RecordsAffected} rows");
        }
        catch (MySqlException e)
        {
            return new Answer(CodeOf(e), [e.Message], []);
        }

        // TiDB passes only these codes on from a store.
        response.Warnings.IntersectWith([1292, 1365, 1690]);
        response.Rows.Sort(StringComparer.Ordinal);
        return response;
    }

    public bool HasResultOf(Answer other) => Error == other.Error && (Error != 0 || Rows.SequenceEqual(other.Rows));

    /// <summary>Describes the response, without the rows that another one has, too.</summary>
    public string Beside(Answer other) =>
        $"error {Error}, warnings [{string.Join(' ', Warnings)}], {Rows.Count} rows: "
        + $"{string.Join("; ", Rows.Except(other.Rows).Take(3))}";

    /// <summary>
    /// TiDB forwards only some codes from a store, and reports the others as 1105. Those are recognized by their text.
    /// </summary>
    private static int CodeOf(MySqlException e) =>
        e.Number switch
        {
            0 => -1,
            1105 when e.Message.StartsWith("Invalid JSON text") => 3140,
            1105 when e.Message.EndsWith("from regexp") => 1139,
            1105 when e.Message.StartsWith("Invalid gbk character string") => 1300,
            1105 when e.Message.StartsWith("The path expression '$'") => 3153,
            1105 when e.Message.StartsWith("JSON documents may not") => 3158,
            1105 when e.Message.StartsWith("Cannot convert string") => 3854,
            1105 when e.Message.StartsWith("Invalid JSON path") => 3143,
            1105 when e.Message.StartsWith("In this situation") => 3149,
            1105 when e.Message.StartsWith("Data Too Long") => 1406,
            1105 when e.Message.StartsWith("Data truncated") => 1265,
            1105 when e.Message.StartsWith("Datetime function") => 1441,
            1105 when e.Message.StartsWith("For float(M,D)") => 1427,
            var code => code,
        };

    private static string TextOf(MySqlDataReader reader, int column) =>
        reader.IsDBNull(column)
            ? "NULL"
            : reader.GetValue(column) switch
            {
                byte[] bytes => $"'{Encoding.Latin1.GetString(bytes)}'",
                // Only aggregates arrive as doubles. Their last digits depend on the order of the additions.
                double real => $"{real + 0:G10}",
                var value => $"{value}",
            };
}
