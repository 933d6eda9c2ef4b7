using System.CommandLine;
using System.Globalization;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Host.Commands.Transactions;

/// <summary>The command <c>tkv ctl lock</c>, which shows the oldest locks and their transactions.</summary>
internal static class LockCommand
{
    public static Command Create(CommonOptions common, KeyNotation keys)
    {
        var limit = new Option<int>("--limit")
        {
            Description = "Maximum number of locks to show",
            HelpName = "N",
            DefaultValueFactory = _ => 10,
        };
        limit.Validators.Add(result =>
        {
            if (result.Given<int>() < 1)
                result.AddError("--limit must be at least 1");
        });
        var command = new Command(
            "lock",
            "Show the oldest locks of transactions\n\n"
                + "The primary key of a transaction records whether it was committed. "
                + "Once the lock on the primary key has expired, "
                + "clients resolve the transaction's other locks when they encounter them, "
                + "and stores do so in the background.\n\nExample: tkv ctl lock --limit 3"
        )
        {
            limit,
        };
        return common.WithAdmin(command, async (admin, parsed, output, cancellation) =>
        {
            var locks = await admin.Mvcc.ListOldestLocksAsync(parsed.GetValue(limit), cancellation);
            var now = TimestampLayout.Physical((long)await admin.GetTimestampAsync(cancellation));
            if (output.Json)
                foreach (var held in locks)
                    Json(output, held, AgeOf(held, now), bytes => keys.Format(parsed, bytes));
            else if (locks.Count == 0)
                output.Line("no locks");
            else
                Print(output, locks, now, bytes => keys.Format(parsed, bytes));
        });
    }

    private static TimeSpan AgeOf(HeldLock held, long now) =>
        TimeSpan.FromMilliseconds(Math.Max(0, now - TimestampLayout.Physical((long)held.Transaction)));

    private static void Print(Output output, IEnumerable<HeldLock> locks, long now, Func<byte[], string> format) =>
        output.Table(
            ["key", "kind", "transaction", "age", "time left", "primary"],
            locks.Select(held =>
            {
                var age = AgeOf(held, now);
                return new[]
                {
                    format(held.Key),
                    NameOf(held.Kind),
                    held.Transaction.ToString(CultureInfo.InvariantCulture),
                    Seconds(age),
                    held.Ttl > age ? Seconds(held.Ttl - age) : "expired",
                    format(held.Primary),
                };
            })
        );

    private static void Json(Output output, HeldLock held, TimeSpan age, Func<byte[], string> format) =>
        output.JsonObject(json =>
        {
            json.WriteString("key", format(held.Key));
            json.WriteString("kind", NameOf(held.Kind));
            json.WriteNumber("transaction", held.Transaction);
            json.WriteNumber("ageMs", (long)age.TotalMilliseconds);
            json.WriteNumber("ttlMs", (long)held.Ttl.TotalMilliseconds);
            json.WriteString("primary", format(held.Primary));
        });

    private static string NameOf(Op kind) =>
        kind switch
        {
            Op.Put or Op.Insert => "put",
            Op.Del => "delete",
            Op.PessimisticLock => "pessimistic",
            _ => "lock",
        };

    private static string Seconds(TimeSpan time) =>
        string.Create(CultureInfo.InvariantCulture, $"{time.TotalSeconds:0.0} s");
}
