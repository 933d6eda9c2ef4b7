using System.CommandLine;
using Akka.Hosting;
using Akka.Persistence.Sql.Hosting;
using Akka.Persistence.Sql.Query;
using TiKvActors.Persistence;

namespace TiKvActors.Benchmarks.Journals;

/// <summary>The command <c>./tkv measure journals</c>.</summary>
internal static class JournalsCommand
{
    public static Command Create()
    {
        var tikv = new Argument<string>("TIKV") { Description = "Connection string of an empty cluster" };
        var postgres = new Argument<string>("POSTGRESQL") { Description = "Connection string of an empty database" };
        var command = new Command("journals", "Compare the persistence plugin with Akka.Persistence.Sql on PostgreSQL")
        {
            tikv,
            postgres,
        };
        command.SetAction(
            (parsed, cancellation) =>
                RunAsync(parsed.GetRequiredValue(tikv), parsed.GetRequiredValue(postgres)).WaitAsync(cancellation)
        );
        return command;
    }

    private static async Task RunAsync(string tikv, string postgres)
    {
        await using var ours = await Contender.StartAsync(TikvReadJournal.Identifier, akka =>
            akka.WithTikvPersistence(tikv)
        );
        await using var sql = await Contender.StartAsync(SqlReadJournal.Identifier, akka =>
            akka.WithSqlPersistence(postgres, LinqToDB.ProviderName.PostgreSQL15)
                // Its queries poll as often as ours. Both defaults are 1 s.
                .AddHocon(
                    $"{SqlReadJournal.Identifier} "
                        + "{ refresh-interval = 50ms, journal-sequence-retrieval.query-delay = 50ms }",
                    HoconAddMode.Prepend
                )
        );

        Console.WriteLine("| work | TiKvActors | range | PostgreSQL | range |\n| --- | ---: | ---: | ---: | ---: |");
        await CompareAsync("events a second, 1 entity", journal => journal.WriteAsync(entities: 1, tag: null));
        await CompareAsync("p99 delay of a live tag query in ms, at 500 events a second", journal =>
            journal.FollowAsync()
        );
        await CompareAsync("events a second, 1,000 entities", journal => journal.WriteAsync(entities: 1000, tag: null));
        await CompareAsync("the same, each event with a tag", journal =>
            journal.WriteAsync(entities: 1000, tag: "unread")
        );
        await CompareAsync("recovery of 100,000 events in ms", journal => journal.RecoverAsync());

        async Task CompareAsync(string work, Func<Contender, Task<double>> measure)
        {
            const int warmups = 2,
                rounds = 3;
            var own = new List<double>();
            var other = new List<double>();
            for (var round = 0; round < warmups + rounds; round++)
            {
                own.Add(await measure(ours));
                other.Add(await measure(sql));
            }

            Console.WriteLine(
                $"| {work} | {Cells([.. own[warmups..].Order()])} | {Cells([.. other[warmups..].Order()])} |"
            );

            static string Cells(double[] sorted) => $"{sorted[rounds / 2]:N0} | {sorted[0]:N0} to {sorted[^1]:N0}";
        }
    }
}
