using System.Text;
using MySqlConnector;
using TiKvActors.Coprocessor.Expressions;
using TiKvActors.Coprocessor.Jobs;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Conformance.Tidb;

/// <summary>
/// Tests the coprocessor with a real TiDB, whose own evaluation is the oracle. See docs/internals/testing.md.
/// </summary>
[Trait("Tier", "Full")]
public sealed class TidbTests(TidbServer tidb, ITestOutputHelper print) : IClassFixture<TidbServer>
{
    private const int QueriesPerTable = 500;

    /// <summary>Makes TiDB decode datums, and so convert time zones on its own.</summary>
    private const string OracleSettings = "SET tidb_enable_chunk_rpc = 0";

    private readonly Dictionary<string, int> _counts = [];
    private readonly List<RecordedRequest> _recorded = [];
    private readonly Dictionary<string, int> _recordedFeatures = [];

    private static string Reset => $"{PushDown.On}DROP TABLE IF EXISTS letters, large, wide, imported";

    private static bool IsRecording => Environment.GetEnvironmentVariable("TKV_REWRITE") == "1";

    [Fact]
    public async Task Random_queries_have_the_same_results_with_and_without_push_down()
    {
        var queries = int.Parse(Environment.GetEnvironmentVariable("TKV_QUERIES") ?? "5000");
        if (IsRecording)
            RecordedRequest.Load().ForEach(Keep);
        foreach (var seed in Enumerable.Range(Fuzz.Seed, queries / QueriesPerTable))
            await CompareTableAsync(new RandomSql(seed));
        if (IsRecording)
            RecordedRequest.Save(_recorded);

        print.WriteLine($"{FunctionRegistry.Implemented.Count} signatures: {string.Join(", ", _counts)}");
        Assert.DoesNotContain(Verdict.Differs, _counts.Keys);
    }

    [Fact]
    public async Task All_characters_have_the_cases_that_TiDB_gives_them()
    {
        await using var sql = await tidb.ConnectAsync(Reset);
        await sql.ExecuteAsync(
            "CREATE TABLE letters (s TEXT, u TEXT AS (UPPER(s)) STORED, l TEXT AS (LOWER(s)) STORED)"
        );
        foreach (
            var runes in Enumerable
                .Range(0, 0x20000)
                .Where(c => Rune.IsValid(c) && c != 0xFFFD)
                .Select(c => new Rune(c))
                .Chunk(1000)
        )
        {
            var text = $"_utf8mb4 x'{Convert.ToHexString(Encoding.UTF8.GetBytes(string.Concat(runes)))}'";
            await sql.ExecuteAsync($"INSERT INTO letters (s) VALUES ({text})");
        }

        Assert.Empty(await sql.QueryAsync("SELECT HEX(LEFT(s, 1)) FROM letters WHERE UPPER(s) <> u OR LOWER(s) <> l"));
    }

    [Fact]
    public async Task Statements_without_paging_finish_on_a_region_that_exceeds_a_response()
    {
        await using var sql = await tidb.ConnectAsync(Reset);
        await sql.ExecuteAsync("CREATE TABLE wide (id INT PRIMARY KEY, k INT, s VARCHAR(10000))");
        foreach (var ids in Enumerable.Range(0, 8000).Chunk(500))
        {
            var rows = ids.Select(id => $"({id}, {id % 10}, RPAD({id}, 10000, 'x'))");
            await sql.ExecuteAsync($"INSERT INTO wide VALUES {string.Join(',', rows)}");
        }

        await sql.ExecuteAsync("ANALYZE TABLE wide ALL COLUMNS");
        await sql.ExecuteAsync("CREATE INDEX k ON wide (k, s(8)); ADMIN CHECK TABLE wide");

        // TiDB evaluates TO_BASE64 itself, so it fetches the whole rows.
        Assert.Equal(
            ["8000|31996000"],
            await sql.QueryAsync("SELECT COUNT(TO_BASE64(s)), SUM(id) FROM wide FORCE INDEX (k)")
        );
    }

    [Fact]
    public async Task Rows_of_megabytes_are_indexed_and_too_many_point_gets_of_them_fail()
    {
        await using var sql = await tidb.ConnectAsync(Reset);
        await sql.ExecuteAsync("CREATE TABLE wide (id INT PRIMARY KEY, s LONGTEXT)");
        var ids = Enumerable.Range(0, 24).ToList();
        foreach (var id in ids)
            await sql.ExecuteAsync($"INSERT INTO wide VALUES ({id}, REPEAT(MD5({id}), 160000))");

        await sql.ExecuteAsync("CREATE INDEX s ON wide (s(8)); ADMIN CHECK TABLE wide");

        var refusal = await Answer.OfAsync(sql, $"SELECT * FROM wide WHERE id IN ({string.Join(',', ids)})");
        Assert.Contains("response too large", refusal.Rows[0]);
    }

    [Fact]
    public async Task Large_table_is_paged_indexed_analyzed_and_checked()
    {
        await using var sql = await tidb.ConnectAsync(Reset);
        await sql.ExecuteAsync(
            """
            CREATE TABLE large (id INT PRIMARY KEY, k INT, s VARCHAR(400));
            SET cte_max_recursion_depth = 5000;
            INSERT INTO large WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000)
                SELECT i, NULLIF(i % 100, 0), RPAD(i % 7, i % 400 + 1, 'x') FROM n;
            SPLIT TABLE large BY (1000), (3000);
            ALTER TABLE large ADD COLUMN added DECIMAL(4,1) NOT NULL DEFAULT 1.5, ADD KEY k (k), ADD KEY prefix (s(1));
            ANALYZE TABLE large ALL COLUMNS;
            ADMIN CHECK TABLE large;
            ADMIN CHECKSUM TABLE large
            """
        );

        var ids = Enumerable.Range(1, 5000).Select(i => $"{i}").Order(StringComparer.Ordinal);
        foreach (
            var order in new[] { "ORDER BY id", "ORDER BY id DESC", "FORCE INDEX (k) WHERE s <> '' ORDER BY k DESC" }
        )
            Assert.Equal(ids, await sql.QueryAsync($"SELECT id FROM large {order}"));
        Assert.Equal(["4950|7500.0"], await sql.QueryAsync("SELECT COUNT(k), SUM(added) FROM large"));
        Assert.Equal(
            ["7|0", "99|50"],
            await sql.QueryAsync(
                """
                SELECT distinct_count, null_count FROM mysql.stats_histograms JOIN information_schema.tables ON table_id = tidb_table_id
                WHERE table_name = 'large' AND is_index
                """
            )
        );
    }

    [Fact]
    public async Task Table_is_imported_and_unique_indexes_find_their_duplicates()
    {
        await using var sql = await tidb.ConnectAsync(Reset);
        await sql.ExecuteAsync(
            """
            CREATE TABLE imported (id INT PRIMARY KEY, k INT, KEY (k));
            IMPORT INTO imported FROM SELECT 1, 7 UNION SELECT 2, 7 UNION SELECT 3, 8;
            CREATE UNIQUE INDEX pair ON imported (k, id);
            ADMIN CHECK TABLE imported
            """
        );
        Assert.Equal(["1", "2"], await sql.QueryAsync("SELECT id FROM imported FORCE INDEX (pair) WHERE k = 7"));

        var duplicate = await Assert.ThrowsAsync<MySqlException>(() =>
            sql.ExecuteAsync("CREATE UNIQUE INDEX single ON imported (k)")
        );
        Assert.Equal(MySqlErrorCode.DuplicateKeyEntry, duplicate.ErrorCode);
    }

    [Fact]
    public async Task All_characters_have_the_weights_that_TiDB_gives_them()
    {
        await using var sql = await tidb.ConnectAsync(Reset);
        // TiDB mistakes the first for invalid text, and fails on the second.
        var characters = Enumerable.Range(0, 0x110000).Where(Rune.IsValid).Except([0xFFFD, 0x2CEA1]);
        var texts = characters
            .Select(char.ConvertFromUtf32)
            .Chunk(10_000)
            .Select(chunk => string.Concat(chunk))
            .ToList();
        var collations = await sql.QueryAsync(
            "SELECT id, character_set_name, collation_name FROM information_schema.collations"
        );
        foreach (var row in collations.Select(row => row.Split('|')))
        {
            var collation = Collation.Of(-int.Parse(row[0]));
            if (collation is ByteCollation)
                continue;
            foreach (var text in texts.Select(text => Encoding.UTF8.GetBytes(text)))
            {
                // The conversion replaces the characters that the character set lacks.
                var converted = $"CONVERT(_utf8mb4 x'{Convert.ToHexString(text)}' USING {row[1]}) COLLATE {row[2]}";
                var response = await sql.QueryAsync(
                    $"SELECT HEX(CONVERT(s USING utf8mb4)), HEX(WEIGHT_STRING(s)) FROM (SELECT {converted} AS s) AS t"
                );
                var columns = Assert.Single(response).Split('|');
                var key = Convert.ToHexString(collation.KeyOf(Convert.FromHexString(columns[0])));
                Assert.Equal(columns[1], row[1] == "gbk" ? WithShortAscii(key) : key);
            }
        }

        // In GBK, TiDB writes a weight below 256 in one byte.
        static string WithShortAscii(string key) =>
            string.Concat(key.Chunk(4).Select(digits => new string(digits is ['0', '0', .. var low] ? low : digits)));
    }

    private async Task CompareTableAsync(RandomSql random)
    {
        await using var sql = await tidb.ConnectAsync(
            $"{PushDown.On}{string.Join(';', random.Create())}; {random.Settings}"
        );
        await CheckScansAsync(sql, random);
        var pushed = new List<(string Query, Answer Answer, List<Protocol.Coprocessorpb.Request> Requests)>();
        tidb.Wiretap.Take();
        foreach (var query in Enumerable.Range(0, QueriesPerTable).Select(_ => random.Query()))
            pushed.Add((query, await AskAsync(sql, random.Settings, query), tidb.Wiretap.Take()));

        var settings = $"{random.Settings}; {OracleSettings}";
        await sql.ExecuteAsync(PushDown.Off + settings);
        foreach (var (query, ours, requests) in pushed)
        {
            var (verdict, details) = await Verdict.OfAsync(query, ours, other => AskAsync(sql, settings, other));
            if (verdict == Verdict.Differs)
                verdict = await ClassifyDifferenceAsync(query, requests, ours, await AskAsync(sql, settings, query));
            _counts[verdict] = _counts.GetValueOrDefault(verdict) + 1;
            if (details is not null)
                print.WriteLine($"{verdict}: {random.Describe(query)}\n{details}");
            // If the statement has failed, some of its responses were never looked at.
            if (IsRecording && (verdict == Verdict.Same || (verdict == Verdict.SameError && requests.Count == 1)))
                await RecordAsync(query, requests);
        }
    }

    private async Task<string> ClassifyDifferenceAsync(
        string query,
        List<Protocol.Coprocessorpb.Request> requests,
        Answer ours,
        Answer oracle
    )
    {
        foreach (var request in requests.Where(request => request.Tp == CoprocessorHandler.DagType))
        {
            if (await tidb.Wiretap.RecordAsync(query, request) is not { } recorded)
                continue;
            if (TidbDeviations.Affect(recorded))
                return Verdict.TidbDeviates;
            if (EvaluationOrder.Explains(recorded, ours, oracle))
                return Verdict.UnneededError;
        }

        return Verdict.Differs;
    }

    /// <summary>
    /// Opens the connection again if TiDB has ended it, as it does after a panic in its own evaluation.
    /// </summary>
    private static async Task<Answer> AskAsync(MySqlConnection sql, string settings, string query)
    {
        var response = await Answer.OfAsync(sql, query);
        if (response.Error is -1 or 1105 && !await sql.PingAsync())
        {
            await sql.CloseAsync();
            await sql.OpenAsync();
            await sql.ExecuteAsync(settings);
        }

        return response;
    }

    /// <summary>The oracle relies on scans, so they are compared with gets, whose rows TiDB decodes.</summary>
    private static async Task CheckScansAsync(MySqlConnection sql, RandomSql random)
    {
        var all = $"SELECT id, k, {random.AllColumns} FROM {random.Table}";
        var rows = new List<string>();
        for (var id = 0; id < RandomSql.Rows; id++)
            rows.AddRange(await sql.QueryAsync($"{all} WHERE id = {id}"));
        Assert.Equal(rows.Order(StringComparer.Ordinal), await sql.QueryAsync(all));
        await sql.ExecuteAsync($"ADMIN CHECK TABLE {random.Table}");
    }

    /// <summary>Records the requests that have a feature of which there are only a few examples so far.</summary>
    private async Task RecordAsync(string query, List<Protocol.Coprocessorpb.Request> requests)
    {
        foreach (var request in requests.Where(request => request.Tp == CoprocessorHandler.DagType))
        {
            if (
                RecordedRequest
                    .FeaturesOf(request.Data.ToByteArray())
                    .Any(feature => _recordedFeatures.GetValueOrDefault(feature) < 20)
                && await tidb.Wiretap.RecordAsync(query, request) is { Pairs.Length: > 0 } recorded
                && !recorded.DependsOnClock()
            )
                Keep(recorded);
        }
    }

    private void Keep(RecordedRequest request)
    {
        _recorded.Add(request);
        foreach (var feature in RecordedRequest.FeaturesOf(request.Plan))
            _recordedFeatures[feature] = _recordedFeatures.GetValueOrDefault(feature) + 1;
    }
}
