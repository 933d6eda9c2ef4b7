using System.Text.Json;
using TiKvActors.Benchmarks.Comparison;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>The turns of one workload with one number of callers.</summary>
internal sealed record PostgresRow(string Shape, Workload Workload, int Callers)
{
    public const string MarkdownHeader =
        "| shape | workload | callers | TiKvActors | PostgreSQL | ratio | range of the ratio "
        + "| our CPU time per operation | busiest server, ours | PostgreSQL's | SQLite | ratio |\n"
        + "| --- | --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: |";

    public List<Turn> Ours { get; } = [];

    /// <summary>Empty if only this build is measured.</summary>
    public List<Turn> Postgres { get; } = [];

    /// <summary>Empty unless an embedded table is compared.</summary>
    public List<Turn> Sqlite { get; } = [];

    /// <inheritdoc cref="Row.Ratios"/>
    private IEnumerable<double> Ratios => Ours.Zip(Postgres, (ours, postgres) => ours.PerSecond / postgres.PerSecond);

    private double SqliteRatio => Median.Of(Ours.Zip(Sqlite, (ours, sqlite) => ours.PerSecond / sqlite.PerSecond));

    public string ToMarkdown()
    {
        var ours = Turn.MedianOf(Ours);
        FormattableString[] cells =
        [
            $"{Shape}",
            $"{Workload.Title}",
            $"{Callers}",
            $"{ours.PerSecond:N0} /s",
            .. ComparisonCells(),
            $"{ours.Cpu.TotalMicroseconds:N0} µs",
            BusiestCell(Ours),
            BusiestCell(Postgres),
            .. SqliteCells(),
        ];
        return $"| {string.Join(" | ", cells.Select(FormattableString.Invariant))} |";
    }

    public void Write(Utf8JsonWriter json)
    {
        json.WriteStartObject();
        json.WriteString("shape", Shape);
        json.WriteString("id", Workload.Id);
        json.WriteNumber("callers", Callers);
        Turn.MedianOf(Ours).Write(json, "ours");
        if (Postgres.Count > 0)
        {
            Turn.MedianOf(Postgres).Write(json, "postgres");
            json.WriteNumber("ratio", Math.Round(Median.Of(Ratios), 3));
            json.WriteStartArray("ratios");
            foreach (var ratio in Ratios)
                json.WriteNumberValue(Math.Round(ratio, 3));
            json.WriteEndArray();
        }

        if (Sqlite.Count > 0)
        {
            Turn.MedianOf(Sqlite).Write(json, "sqlite");
            json.WriteNumber("sqliteRatio", Math.Round(SqliteRatio, 3));
        }

        json.WriteEndObject();
    }

    private static FormattableString BusiestCell(List<Turn> turns)
    {
        if (turns.TrueForAll(turn => turn.BusiestCpu == TimeSpan.Zero))
            return $"-";
        return $"{Turn.MedianOf(turns).BusiestCpu.TotalMicroseconds:N0} µs";
    }

    private FormattableString[] SqliteCells()
    {
        if (Sqlite.Count == 0)
            return [$"-", $"-"];
        return [$"{Turn.MedianOf(Sqlite).PerSecond:N0} /s", $"{SqliteRatio:0.00}"];
    }

    private FormattableString[] ComparisonCells()
    {
        if (Postgres.Count == 0)
            return [$"-", $"-", $"-"];
        return
        [
            $"{Turn.MedianOf(Postgres).PerSecond:N0} /s",
            $"{Median.Of(Ratios):0.00}",
            $"{Ratios.Min():0.00} to {Ratios.Max():0.00}",
        ];
    }
}
