using MySqlConnector;

namespace TiKvActors.Weights;

/// <summary>Asks a MySQL server for the weights of characters.</summary>
internal static class MySqlWeights
{
    /// <summary>Returns the weights of each code point up to the last one. Surrogates have none.</summary>
    public static async Task<ushort[][]> QueryAsync(MySqlConnection connection, string collation, int last)
    {
        var characterSet = collation.Split('_')[0];
        await using var command = connection.CreateCommand();
        command.CommandTimeout = 0;
        command.CommandText = $"""
            SET cte_max_recursion_depth = {last + 1};
            WITH RECURSIVE points (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM points WHERE n < {last})
            SELECT n, WEIGHT_STRING(CONVERT(CHAR(n USING utf32) USING {characterSet}) COLLATE {collation})
            FROM points WHERE n NOT BETWEEN 0xD800 AND 0xDFFF
            """;

        var weights = new ushort[last + 1][];
        Array.Fill(weights, []);
        await using var reader = await command.ExecuteReaderAsync();
        while (await reader.ReadAsync())
            weights[reader.GetInt32(0)] = Parse(reader.GetFieldValue<byte[]>(1));
        return weights;
    }

    /// <summary>Splits a key into weights of two bytes. In GBK, a weight can also have one byte.</summary>
    private static ushort[] Parse(byte[] key) =>
        [
            .. key.Chunk(sizeof(ushort))
                .Select(bytes => (ushort)(bytes is [var high, var low] ? high << 8 | low : bytes[0])),
        ];
}
