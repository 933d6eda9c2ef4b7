using System.CommandLine;
using Akka.Hosting;
using Akka.Persistence.Sql.Config;
using Akka.Persistence.Sql.Hosting;
using Akka.Persistence.Sql.Query;
using TiKvActors.Benchmarks.Comparison;
using TiKvActors.Benchmarks.Postgres;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Persistence;

namespace TiKvActors.Benchmarks.Journals;

/// <summary>The command <c>./tkv measure journals</c>.</summary>
internal static class JournalsCommand
{
    /// <summary>The turns before the first row, while .NET compiles the code.</summary>
    private const int Warmups = 5;

    /// <summary>Its queries poll as often as ours. Both its defaults are 1 s.</summary>
    private static readonly string _sqlPolling =
        $"{SqlReadJournal.Identifier} {{ refresh-interval = 50ms, journal-sequence-retrieval.query-delay = 50ms }}";

    private static readonly Work[] _works =
    [
        new("commands", "commands a second, 32 callers", journal => journal.CommandAsync(callers: 32)),
        new("caller", "commands a second, 1 caller", journal => journal.CommandAsync(callers: 1)),
        new("projection", "events a second of a projection", journal => journal.ProjectAsync()),
        new("query", "p99 delay of a live query, in ms", journal => journal.FollowAsync()),
        new("recovery", "recovery of 100,000 events, in ms", journal => journal.RecoverAsync()),
    ];

    public static Command Create()
    {
        var names = new Argument<string[]>("WORK") { Description = "What to measure; by default everything" };
        names.AcceptOnlyFromAmong([.. _works.Select(work => work.Name)]);
        var rounds = NumberOptions.Option("--rounds", "Number of turns that each database gets", 3, 1, 99);
        var cluster = new Option<bool>("--cluster") { Description = "Three nodes, and a PostgreSQL with two standbys" };
        var tagTable = new Option<bool>("--tag-table")
        {
            Description = "Let PostgreSQL store tags in a table, as by default. A column is faster here",
        };
        var command = new Command(
            "journals",
            """
            Compare the persistence plugin with Akka.Persistence.Sql on PostgreSQL

            It starts an embedded node and one PostgreSQL, and 1,000 sharded entities on each.

            Example: ./tkv measure journals commands projection --cluster
            """
        )
        {
            names,
            rounds,
            cluster,
            tagTable,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var output = CommonOptions.TextOutput(parsed);
                var isCluster = parsed.GetValue(cluster);
                var tags = parsed.GetValue(tagTable) ? TagMode.TagTable : TagMode.Csv;
                var chosen = parsed.GetValue(names) ?? [];
                using var postgres = new PostgresServers(PostgresInstallation.Find(null));
                await using var pool = postgres.Start(standbys: isCluster ? 2 : 0);
                await using var servers = new OwnServers();
                var shape = isCluster ? PostgresRun.Cluster : PostgresRun.Embedded;
                var client = await servers.StartAsync(shape, settings: [], cancellation);
                await using var ours = await StartOursAsync(client);
                await using var theirs = await StartTheirsAsync(
                    postgres.ConnectionString,
                    tags,
                    new SqlReadModel(pool)
                );
                await CompareAsync(_works[0], ours, theirs, Warmups).WaitAsync(cancellation);
                output.Line("| work | TiKvActors | range | PostgreSQL | range |\n| --- | ---: | ---: | ---: | ---: |");
                foreach (var work in _works.Where(work => chosen.Length == 0 || chosen.Contains(work.Name)))
                {
                    output.Line(
                        await CompareAsync(work, ours, theirs, parsed.GetValue(rounds)).WaitAsync(cancellation)
                    );
                    output.Flush();
                }
            }
        );
        return command;
    }

    private static Task<Contender> StartOursAsync(ITikvClient client) =>
        Contender.StartAsync(
            TikvReadJournal.Identifier,
            akka => akka.AddSetup(new TikvClientSetup(_ => client)).WithTikvPersistence(),
            new OwnReadModel(client)
        );

    private static Task<Contender> StartTheirsAsync(string connectionString, TagMode tags, SqlReadModel model) =>
        Contender.StartAsync(
            SqlReadJournal.Identifier,
            akka =>
                akka.WithSqlPersistence(connectionString, LinqToDB.ProviderName.PostgreSQL15, tagStorageMode: tags)
                    .AddHocon(_sqlPolling, HoconAddMode.Prepend),
            model
        );

    private static async Task<string> CompareAsync(Work work, Contender ours, Contender theirs, int rounds)
    {
        var own = new List<double>();
        var other = new List<double>();
        // The first turn doesn't count.
        for (var round = 0; round <= rounds; round++)
        {
            own.Add(await work.MeasureAsync(ours));
            other.Add(await work.MeasureAsync(theirs));
        }

        return $"| {work.Title} | {Cells(own[1..])} | {Cells(other[1..])} |";

        static string Cells(List<double> turns) =>
            FormattableString.Invariant($"{Median.Of(turns):N0} | {turns.Min():N0} to {turns.Max():N0}");
    }

    private sealed record Work(string Name, string Title, Func<Contender, Task<double>> MeasureAsync);
}
