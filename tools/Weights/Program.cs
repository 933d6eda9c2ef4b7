using MySqlConnector;
using TiKvActors.Weights;

if (args is not [var connectionString, var folder])
{
    Console.Error.WriteLine("usage: dotnet run --project tools/Weights -- CONNECTION-STRING DIRECTORY");
    return 2;
}

// TiDB's tables end at the same code points.
(string Collation, int Last)[] tables =
[
    ("utf8mb4_0900_ai_ci", 0x2CEA1),
    ("utf8mb4_unicode_ci", 0xFFFF),
    ("gbk_chinese_ci", 0xFFFF),
];

await using var connection = new MySqlConnection(connectionString);
await connection.OpenAsync();
foreach (var (collation, last) in tables)
{
    var weights = await MySqlWeights.QueryAsync(connection, collation, last);
    var path = Path.Combine(folder, $"{collation}.br");
    WeightFile.Write(path, weights);
    Console.WriteLine($"{path}: {new FileInfo(path).Length} bytes");
}

return 0;
