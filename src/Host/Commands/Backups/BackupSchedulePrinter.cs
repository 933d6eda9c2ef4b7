using System.Globalization;
using System.Text.Json;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Host.Commands.Backups;

/// <summary>Prints backup schedules as a table, or as JSON lines that also have their histories.</summary>
internal static class BackupSchedulePrinter
{
    public static void Print(Output output, IReadOnlyList<BackupScheduleInfo> schedules)
    {
        if (output.Json)
        {
            foreach (var info in schedules)
                output.JsonLine(json => Write(json, info));
            return;
        }

        if (schedules.Count == 0)
        {
            output.Message("there are no backup schedules; 'tkv backup schedule add' adds one");
            return;
        }

        output.Table(
            ["schedule", "state", "cron", "keyspace", "keeps", "next", "last good backup", "location"],
            schedules.Select(info =>
                new[]
                {
                    info.Schedule.Name,
                    State(info),
                    info.Schedule.Cron,
                    info.Schedule.Keyspace ?? "all",
                    Retention(info.Schedule),
                    Time(info.Next) ?? "-",
                    info.LastGood?.Name ?? "none",
                    info.Schedule.Location,
                }
            )
        );
        foreach (var info in schedules)
        {
            if (info.LastError is { } error)
                output.Line($"{info.Schedule.Name}: attempt {info.Failures} failed: {error}");
            else if (info.LastGood?.Error is { } leftOver)
                output.Line($"{info.Schedule.Name}: {leftOver}");
        }
    }

    private static string State(BackupScheduleInfo info) =>
        EnumNames.Of(info.State)
        + (info.Current is { Bytes: > 0 } run ? $" ({Sizes.Text(run.Bytes)})" : "")
        + (info.IsOverdue ? ", overdue" : "");

    private static string Retention(BackupSchedule schedule) =>
        (schedule.KeepCount, schedule.KeepFor) switch
        {
            (null, null) => "all",
            (var count, null) => $"last {count}",
            (null, { } time) => Span(time),
            (var count, { } time) => $"{Span(time)}, at least {count}",
        };

    private static string Span(TimeSpan time) =>
        string.Concat(
            new[] { $"{time.Days}d", $"{time.Hours}h", $"{time.Minutes}m", $"{time.Seconds}s" }.Where(part =>
                part[0] != '0'
            )
        );

    private static string? Time(DateTimeOffset? time) => time?.ToString("u", CultureInfo.InvariantCulture);

    private static void Write(Utf8JsonWriter json, BackupScheduleInfo info)
    {
        var schedule = info.Schedule;
        json.WriteStartObject();
        json.WriteString("name", schedule.Name);
        json.WriteString("cron", schedule.Cron);
        json.WriteString("location", schedule.Location);
        json.WriteString("keyspace", schedule.Keyspace);
        if (schedule.KeepCount is { } count)
            json.WriteNumber("keep", count);
        if (schedule.KeepFor is { } time)
            json.WriteNumber("keepForSeconds", time.TotalSeconds);
        if (schedule.BytesPerSecond is { } rate)
            json.WriteNumber("bytesPerSecond", rate);
        json.WriteString("encryptionKeyFile", schedule.KeyFile);
        json.WriteString("encryptionKeyEnv", schedule.KeyVariable);
        json.WriteString("state", EnumNames.Of(info.State));
        json.WriteBoolean("overdue", info.IsOverdue);
        json.WriteNumber("failures", info.Failures);
        json.WriteString("lastError", info.LastError);
        json.WriteString("next", Time(info.Next));
        json.WritePropertyName("current");
        Write(json, info.Current);
        json.WritePropertyName("lastGood");
        Write(json, info.LastGood);
        json.WriteArray("history", info.History, backup => Write(json, backup));
        json.WriteEndObject();
    }

    private static void Write(Utf8JsonWriter json, ScheduledBackup? backup)
    {
        if (backup is null)
        {
            json.WriteNullValue();
            return;
        }

        json.WriteStartObject();
        json.WriteString("name", backup.Name);
        json.WriteString("started", Time(backup.Started));
        json.WriteString("ended", Time(backup.Ended));
        json.WriteBoolean("complete", backup.IsComplete);
        json.WriteString("error", backup.Error);
        json.WriteNumber("keys", backup.Keys);
        json.WriteNumber("bytes", backup.Bytes);
        json.WriteNumber("storedBytes", backup.StoredBytes);
        json.WriteEndObject();
    }
}
