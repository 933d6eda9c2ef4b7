using System.Text.RegularExpressions;

namespace TiKvActors.Conformance.Tidb;

/// <summary>
/// Generates a table with awkward values, and queries of it. In the templates, a letter in braces represents an
/// expression: i integer, r real, d decimal, n any number, s string, t date, u duration, j JSON, v vector, b condition,
/// x anything. All {=} in a template have one kind.
/// </summary>
internal sealed partial class RandomSql
{
    public const int Rows = 24;

    private const string Kinds = "iirddsstuj";

    private static readonly Dictionary<char, string[]> _types = Parse(
        "i TINYINT; SMALLINT UNSIGNED; INT; BIGINT; BIGINT UNSIGNED; BIGINT UNSIGNED; YEAR; BIT(7); BIT(64)",
        "r DOUBLE; DOUBLE; FLOAT; DOUBLE(12,3); DOUBLE UNSIGNED",
        "d DECIMAL(10,2); DECIMAL(65,30); DECIMAL(65,0); DECIMAL(30,30); DECIMAL(18,9); DECIMAL(20,0) UNSIGNED; "
            + "DECIMAL(5,4)",
        "s VARCHAR(40); CHAR(12); VARCHAR(40) COLLATE utf8mb4_general_ci; VARCHAR(40) COLLATE utf8mb4_0900_ai_ci; "
            + "VARCHAR(40) COLLATE utf8mb4_unicode_ci; VARCHAR(20) COLLATE gbk_bin; CHAR(9) COLLATE gbk_chinese_ci; "
            + "CHAR(9) COLLATE utf8mb4_general_ci; CHAR(9) COLLATE utf8_unicode_ci; "
            + "VARBINARY(40); BINARY(4); TEXT; VARCHAR(9) CHARSET latin1; VARCHAR(20) COLLATE utf8mb4_0900_bin; "
            + "ENUM('b','a','12','','Ä'); SET('b','a','1')",
        "t DATE; DATETIME; DATETIME(6); TIMESTAMP NULL; TIMESTAMP(3) NULL",
        "u TIME; TIME(2); TIME(6)",
        "j JSON",
        "v VECTOR; VECTOR"
    );

    private static readonly Dictionary<char, string[]> _values = Parse(
        "i 0; 1; -1; 2; 3; -2; 7; 64; 127; -128; 2024; 65535; 999999999; -2147483648; 4294967296; 9007199254740993; "
            + "9223372036854775807; -9223372036854775808; 9223372036854775808; 18446744073709551615; #; -#",
        "r 0e0; 1e0; -1e0; 0.5e0; -0.5e0; 2.5e0; 0.1e0; 1e-7; 1e15; 1e21; 3.4e38; 1.7e308; -1.7e308; 5e-324; 1e-81; "
            + "9.223372036854775808e18; 1.8446744073709552e19; -1e19; #.#e0; -#e-9",
        "d 0.0; 1.0; -1.00; 0.5; -0.5; 2.5; 0.005; -0.0001; 99999999.995; 999999999.999999999; "
            + "9223372036854775807.5; #.#; -#.#; 0.#; 0.000000000000000000000000000001; "
            + "99999999999999999999999999999999999.999999999999999999999999999999; 18446744073709551615.5; ###.; "
            + "-##.#",
        """s ''; ' '; 'a'; 'A'; 'a '; ' a'; 'a\t'; 'b'; 'ab'; 'a,b'; 'Ä'; 'ä'; 'ß'; 's'; 'ıİ'; '日本'; '😀'; '😁'; 'a%'; 'a_b'; 'a\\'; """
            + "'ss'; 'Æ'; 'ae'; 'a\u0308'; 'á'; '丂'; '本日'; '한'; "
            + """'0'; '1'; '12'; '-1'; '+1.5'; ' 7 '; '1e3'; '1e'; '.5x'; '-'; '1e400'; '1e-90'; '1\02'; '18446744073709551616'; '#'; """
            + """'-#.#'; '2024-02-29'; '"a\\n"'; '[1, 2]'; 'null'; 0x61; x'ff61'""",
        "t '0000-00-00'; '2024-00-00'; '2024-02-31'; '0000-01-01'; '0001-01-01'; '9999-12-31 23:59:59'; '1970-01-02'; "
            + "'2024-02-29 12:00:00.5'; '2021-01-03 23:59:59.999999'; '2024-12-30 00:00:00.000001'; "
            + "'2024-03-31 01:00:00'; '2024-10-27 00:30:00'; '2024-10-27 01:30:00'; '2024-11-03 06:10:00'; "
            + "'1999-12-31 13:14:15'; '2023-01-01'; '2038-01-18'",
        "u '00:00:00'; '838:59:59'; '-838:59:59'; '00:00:00.5'; '-00:00:00.5'; '-01:02:03.456789'; "
            + "'23:59:59.999999'; '12:00:00'",
        """j 'null'; 'true'; 'false'; '0'; '1'; '1.0'; '-1.5e-7'; '1e21'; '18446744073709551615'; '"a"'; '"12"'; '""'; '[]'; '{ }'; """
            + """'"\\u00e4\\b\\"\\u2028"'; '[1,"a",null,[2,1]]'; '{"a": 1}'; '{"b": [1, {"a": 2.5}], "a": {"a": "x"}, "ä b": true}'; """
            + "'[1]'; CAST(DATE '2024-02-29' AS JSON); "
            + "JSON_ARRAY(TIME '01:02:03', TIMESTAMP '2024-01-01 01:02:03', x'ff')",
        """p '$'; '$.a'; '$.a.a'; '$.b[1].a'; '$[0]'; '$[last]'; '$[last - 1]'; '$[1 to 2]'; '$[0 to last]'; '$[*]'; '$.*'; '$**.a'; """
            + """'$**[0]'; '$."ä b"'; ' $ .a'; '$[3][0]'; '$.'; '$[2 to 1]'""",
        """l '%'; '_'; 'a%'; '%a'; '%a%b'; '_%_'; 'a\\%'; 'a\\_b'; 'A_'; '%ä%'; '1%2'; '%\\'; ''; 'a|%' ESCAPE '|'""",
        "f '%Y-%m-%d %H:%i:%s.%f'; '%a %b %c %D %e %j %M %W %w %y'; '%U %u %V %v %X %x'; "
            + "'%h %I %k %l %p %r %S %T %% %q ä%'; '0'",
        "U MICROSECOND; SECOND; MINUTE; HOUR; DAY; WEEK; MONTH; QUARTER; YEAR; SECOND_MICROSECOND; MINUTE_SECOND; "
            + "MINUTE_MICROSECOND; HOUR_MINUTE; HOUR_SECOND; HOUR_MICROSECOND; DAY_HOUR; DAY_MINUTE; DAY_SECOND; "
            + "DAY_MICROSECOND; YEAR_MONTH",
        "T DATE; DATETIME; DATETIME(2); DATETIME(6)",
        "o =; <>; <; <=; >; >=; <=>",
        "a +; -; *; /; %; DIV",
        "v '[1,2]'; '[0,0]'; '[-1.5,0.1]'; '[1e30,-1e30]'; '[1e-30,#]'; '[0.#,-0.#]'; '[1,2]'; '[1]'",
        """R 'a'; '^a.?$'; '[[:alpha:]]+'; '\\d+|\\s'; '\\b'; 'b*'; '(a|ä)(.*?)'; '[^a-z]{2}'; 's$'; '\\p{Han}'; '('; ''""",
        "M ''; 'i'; 'c'; 'ms'; 'x'",
        "N 0; 1; 1; 2; 2; 3; -1",
        "B 2; 10; 10; 16; 36; -10; -16; 37"
    );

    private static readonly Dictionary<char, string[]> _templates = Parse(
        "b {=} {o} {=}; {=} {o} {=}; {=} {o} {=}; {x} {o} {x}; {=} IN ({=}, {=}, {=}); {=} NOT IN ({=}, {=}); "
            + "{=} BETWEEN {=} AND {=}; {x} IS NULL; {x} IS TRUE; {n} IS FALSE; NOT {x}; {b} AND {x}; {b} OR {x}; "
            + "{b} XOR {n}; {s} LIKE {l}; {s} LIKE {s}; JSON_VALID({s}); JSON_VALID({j}); JSON_CONTAINS({j}, {j}); "
            + "JSON_CONTAINS({j}, {j}, {p}); {x} MEMBER OF ({j})",
        "i {i} {a} {i}; {i} {a} {i}; {i} % {i}; {n} DIV {n}; -{i}; ABS({i}); ROUND({i}); CEIL({n}); FLOOR({n}); "
            + "SIGN({n}); {b}; ~{x}; {n} & {i}; {i} | {i}; {i} ^ {i}; {i} << {i}; {i} >> {i}; CAST({x} AS SIGNED); "
            + "CAST({x} AS UNSIGNED); LENGTH({x}); CHAR_LENGTH({s}); BIT_LENGTH({s}); ASCII({s}); CRC32({x}); "
            + "STRCMP({s}, {s}); FIELD({=}, {=}, {=}); YEAR({t}); MONTH({t}); DAYOFMONTH({t}); DAYOFWEEK({t}); "
            + "DAYOFYEAR({t}); WEEKOFYEAR({t}); WEEK({t}); DATEDIFF({t}, {t}); HOUR({u}); MINUTE({t}); SECOND({u}); "
            + "WEEK({t}, {i}); LENGTH(MONTHNAME({t})); "
            + "MICROSECOND({u}); TIME_TO_SEC({u}); JSON_LENGTH({j}); JSON_LENGTH({j}, {p})",
        "r {r} {a} {r}; {r} {a} {x}; -{r}; ABS({r}); ROUND({r}); SQRT({n}); CAST({x} AS DOUBLE); CAST({x} AS FLOAT); "
            + "SIN({r})",
        "d {d} {a} {d}; {d} {a} {d}; {d} * {d}; {d} / {d}; {d} {a} {i}; -{d}; ABS({d}); ROUND({d}); CEIL({d}); "
            + "FLOOR({d}); CAST({x} AS DECIMAL(10,2)); CAST({x} AS DECIMAL(65,30)); CAST({x} AS DECIMAL)",
        "s CAST({x} AS CHAR); CAST({x} AS CHAR(3)); CAST({x} AS BINARY(5)); CONCAT({s}, {x}); "
            + "CONCAT_WS({s}, {x}, {s}); UPPER({s}); LOWER({s}); LTRIM({s}); RTRIM({s}); REVERSE({s}); REPLACE({s}, "
            + "{s}, {s}); RIGHT({s}, {i}); SUBSTRING({s}, {i}); MID({s}, {i}, {i}); HEX({x}); MD5({x}); SHA1({s}); "
            + "ELT({i}, {s}, {s}); DATE_FORMAT({t}, {f}); JSON_TYPE({j}); JSON_UNQUOTE({j}); JSON_UNQUOTE({s})",
        "t DATE({x}); {t} + INTERVAL {x} {U}; {x} + INTERVAL {x} {U}; {x} - INTERVAL {x} {U}; CAST({x} AS {T}); "
            + "({t} + 0) - INTERVAL {n} {U}; CAST({t} AS CHAR) + INTERVAL {x} {U}; CAST({t} + 0e0 AS {T}); "
            + "CAST(DATE_FORMAT({t}, '%y/%c/%e %k.%i.%s.%f+02:00') AS {T}); FROM_DAYS({i}); MAKEDATE({i}, {i}); "
            + "IF({i}, {t}, NULL); CASE WHEN {i} THEN {t} END; IF({t} < SYSDATE() OR {t} < SYSDATE(3), {t}, NULL)",
        "u CAST({x} AS TIME); CAST({x} AS TIME(1)); CAST(CAST({u} AS CHAR) AS TIME(3)); {u} - INTERVAL {x} {U}; "
            + "MAKETIME({i}, {i}, {n})",
        "j CAST({x} AS JSON); JSON_EXTRACT({j}, {p}); JSON_EXTRACT({j}, {p}); JSON_EXTRACT({j}, {p}, {p})",
        "= IF({b}, {=}, {=}); IFNULL({=}, {=}); COALESCE({=}, {=}, {x}); COALESCE({=}, {=}); "
            + "CASE WHEN {x} THEN {=} WHEN {b} THEN {=} END",
        "b {s} REGEXP {R}; {x} REGEXP {s}; REGEXP_LIKE({s}, {R}, {M}); JSON_VALID({x}); {v} {o} {v}; {v} IS NULL",
        "i REGEXP_INSTR({s}, {R}); REGEXP_INSTR({s}, {R}, {N}, {N}, {N}, {M}); UNCOMPRESSED_LENGTH({s}); "
            + "VEC_DIMS({v})",
        "r LN({n}); LOG({n}, {n}); LOG2({n}); LOG10({n}); EXP({n}); POW({n}, {n}); COS({r}); COT({r}); ASIN({r}); "
            + "ACOS({r}); ATAN({r}); ATAN2({r}, {r}); RADIANS({n}); DEGREES({n}); RAND(n * {i}); VEC_L2_NORM({v}); "
            + "VEC_L1_DISTANCE({v}, {v}); VEC_L2_DISTANCE({v}, {v}); VEC_COSINE_DISTANCE({v}, {v}); "
            + "VEC_NEGATIVE_INNER_PRODUCT({v}, {v})",
        """s REGEXP_SUBSTR({s}, {R}, {N}, {N}); REGEXP_REPLACE({s}, {R}, {s}); SPACE({i} % 9); CONV({x}, {B}, {B}); """
            + """REGEXP_REPLACE({s}, {R}, '<\\0>', {N}, {N}, {M}); CONCAT({s}, SUBSTRING(UUID(), 15, 1)); """
            + "VEC_AS_TEXT({v}); CAST({v} AS CHAR(6)); CAST(CAST({s} AS BINARY) AS CHAR CHARSET gbk)",
        "j JSON_ARRAY({x}, {x}); JSON_OBJECT({s}, {x}, 'a', {j}); JSON_SET({j}, {p}, {x}, {p}, {j}); "
            + "JSON_INSERT({j}, {p}, {x}); JSON_REPLACE({j}, {p}, {x}); JSON_ARRAY_APPEND({j}, {p}, {j}); "
            + "JSON_REMOVE({j}, {p}); JSON_MERGE({j}, {j}, {j}); JSON_MERGE_PATCH({j}, {j}, {j})",
        "v CAST({v} AS VECTOR); CAST({v} AS VECTOR(2))"
    );

    private static readonly string[] _zones =
    [
        "UTC",
        "+05:45",
        "Europe/Berlin",
        "America/New_York",
        "Australia/Lord_Howe",
    ];
    private static readonly string[] _modes =
    [
        "DEFAULT",
        "DEFAULT",
        "''",
        "'NO_UNSIGNED_SUBTRACTION,ALLOW_INVALID_DATES'",
    ];

    private readonly Random _random;
    private readonly List<(string Name, char Kind, string Type)> _columns;

    public RandomSql(int seed)
    {
        _random = new Random(seed);
        Table = $"t{seed}";
        _columns = [.. (Kinds + "irstujvv").Select((kind, i) => ($"{kind}{i}", kind, Pick(_types[kind])))];
        // TiDB's parallel aggregation has no fixed order, and hides some errors.
        Settings =
            $"SET time_zone = '{Pick(_zones)}', sql_mode = {Pick(_modes)}, "
            + $"div_precision_increment = {Pick([4, 4, 0, 12])}, tidb_executor_concurrency = 1, "
            + $"collation_connection = utf8mb4_{Pick(["general_ci", "bin", "unicode_ci", "0900_ai_ci"])}, "
            + "tidb_distsql_scan_concurrency = 1, tidb_stats_load_sync_wait = 0";
    }

    public string Table { get; }

    /// <summary>The statement that prepares a session for the queries.</summary>
    public string Settings { get; }

    public string AllColumns => string.Join(", ", _columns.Select(column => Bytes(column.Name)));

    /// <summary>
    /// Returns statements that create the table. Its rows are numbered in the columns id and n, and n has no index.
    /// </summary>
    public IEnumerable<string> Create()
    {
        var key = Pick(["UNIQUE (id)", "PRIMARY KEY (id)", "PRIMARY KEY (k, id) CLUSTERED, UNIQUE (id)"]);
        var indexes = Enumerable.Range(0, 3).Select(i => $"{Pick(["", "UNIQUE "])}KEY x{i} ({Indexable()}, id)");
        yield return $"SET sql_mode = 'ALLOW_INVALID_DATES', time_zone = 'UTC'; DROP TABLE IF EXISTS {Table}";
        yield return $"CREATE TABLE {Table} (id INT {Pick(["", "UNSIGNED"])}, n INT, k {Pick(_types['s'][..7])}, "
            + $"{string.Join(", ", _columns.Select(c => $"{c.Name} {c.Type}").Concat(indexes))}, {key})"
            + (_random.Next(8) == 0 ? " PARTITION BY HASH (id) PARTITIONS 2" : "");
        for (var id = 0; id < Rows; id++)
        {
            yield return $"SET tidb_row_format_version = {Pick([1, 2, 2])}; INSERT IGNORE INTO {Table} VALUES "
                + $"({id}, {id}, {Pick(["'a'", "'A  '", "'ß'"])}, "
                + $"{string.Join(", ", _columns.Select(column => Value(column.Kind)))})";
        }

        if (_random.Next(4) == 0)
            yield return $"SPLIT TABLE {Table} BY ({(key.Contains("CLUSTERED") ? "'b', 0" : "20")})";
    }

    /// <summary>Returns a statement whose result doesn't depend on the order of the scan.</summary>
    public string Query()
    {
        // An error in one row hides all other rows, so half of the queries read only a few.
        var first = _random.Next(Rows);
        var from = $"{Table} IGNORE INDEX (x0, x1, x2) WHERE {Pick(["TRUE", $"id BETWEEN {first} AND {first + 2}"])}";
        var value = WithColumn(Pick(['x', 'x', 'b']));
        var condition = WithColumn(Pick(['b', 'b', 'x']));
        var select = $"SELECT /*+ AGG_TO_COP() LIMIT_TO_COP() {Pick(["HASH_AGG()", "STREAM_AGG()"])} */";
        var column = Indexable();
        var query = _random.Next(20) switch
        {
            < 9 => $"SELECT /*+ AGG_TO_COP() HASH_AGG() */ n, {Bytes($"MAX({value})")} FROM {from} GROUP BY n",
            < 13 => $"SELECT id FROM {from} AND {condition}",
            13 => $"UPDATE {from.Replace("WHERE", "SET n = n WHERE")} AND {condition}",
            14 => $"{select} n FROM {from} ORDER BY {value} {Pick(["", "DESC"])}, n LIMIT {_random.Next(1, 6)}",
            // TiDB itself mixes up the groups of decimals with more than 30 fractional digits.
            15 => $"{select} COUNT(*), SUM(id) FROM {Table} GROUP BY "
                + $"{Pick([value.ContainsAny('*', '/') ? column : value, column])}",
            16 => $"{select} {Bytes($"{Pick(["COUNT", "BIT_AND", "BIT_OR", "BIT_XOR"])}({value})")} FROM {from}",
            17 => $"{select} {Sum(Pick(["SUM", "AVG", "MIN"]))} FROM {from} GROUP BY n % 3",
            18 => $"SELECT id, {Bytes(column)}, k FROM {Table} WHERE {Expand($"{column} {{o}}", 0, 'x')} "
                + $"{Value(column[0])} ORDER BY id {Pick(["", "DESC"])} LIMIT {_random.Next(1, Rows)}",
            _ => $"SELECT id, JSON_EXTRACT({ColumnOf('j')}, {Pick(_values['p'])}) FROM {from}",
        };
        // With this collation, TiDB's own _ matches a byte in some plans and a character in others.
        return query.Contains("LIKE") && Describe(query).Contains("0900_bin") ? Query() : query;
    }

    /// <summary>Returns a query with the types of its columns.</summary>
    public string Describe(string query) =>
        $"{query} -- "
        + $"{string.Join(", ", _columns.Where(c => query.Contains(c.Name)).Select(c => $"{c.Name} {c.Type}"))}";

    /// <summary>Lets TiDB print a value with all its digits, which the driver then needn't understand.</summary>
    private static string Bytes(string expression) => $"CAST({expression} AS BINARY)";

    /// <summary>Collects the choices for each letter. Several lines can have the same letter.</summary>
    private static Dictionary<char, string[]> Parse(params string[] lines) =>
        lines
            .GroupBy(line => line[0], line => line[2..].Split("; "))
            .ToDictionary(group => group.Key, group => group.SelectMany(choices => choices).ToArray());

    private T Pick<T>(IReadOnlyList<T> choices) => choices[_random.Next(choices.Count)];

    private string ColumnOf(char kind) => Pick(_columns.FindAll(column => column.Kind == kind)).Name;

    private string Indexable() =>
        Pick(_columns.FindAll(column => column.Type is not ("JSON" or "TEXT" or "VECTOR"))).Name;

    /// <summary>
    /// Sums of doubles have no negative terms, which could cancel out all digits that don't depend on the order.
    /// </summary>
    private string Sum(string function) =>
        _random.Next(3) switch
        {
            0 => $"{function}(ABS({Expression('x', 0)} + 0e0))",
            1 => Bytes($"{function}({ColumnOf(Pick(['i', 'd']))})"),
            _ => Bytes($"{function}({Expand("{d} {a} {i}", 0, 'd')})"),
        };

    private string Value(char kind) =>
        _random.Next(12) == 0
            ? "NULL"
            : string.Concat(
                Pick(_values[kind]).Select(c => c == '#' ? $"{_random.NextInt64() >> _random.Next(63)}" : $"{c}")
            );

    private string WithColumn(char kind) =>
        Enumerable
            .Repeat(kind, 1000)
            .Select(_ => Expression(kind, Pick([1, 1, 2, 2, 3])))
            .First(e => _columns.Any(c => e.Contains(c.Name)));

    private string Expression(char kind, int depth)
    {
        kind = kind switch
        {
            'x' => Pick([.. Kinds]),
            'n' => Pick([.. "ird"]),
            'b' when depth <= 0 => 'i',
            _ => kind,
        };
        if (!_templates.TryGetValue(kind, out var templates))
            return Pick(_values[kind]);
        if (depth > 0)
        {
            var isChoice = kind != 'b' && _random.Next(5) == 0;
            return $"({Expand(Pick(isChoice ? _templates['='] : templates), depth, isChoice ? kind : Pick([.. Kinds]))})";
        }

        if (_random.Next(4) > 0)
            return ColumnOf(kind);
        if (kind == 'j')
            return $"CAST({Value(kind)} AS JSON)";
        if (kind == 'v')
            return $"CAST({Value(kind)} AS VECTOR)";
        return $"({Value(kind)})";
    }

    private string Expand(string template, int depth, char common) =>
        Placeholder()
            .Replace(template, match =>
                Expression(match.Value[1] == '=' ? common : match.Value[1], depth - _random.Next(1, 3))
            );

    [GeneratedRegex(@"\{.\}")]
    private static partial Regex Placeholder();
}
