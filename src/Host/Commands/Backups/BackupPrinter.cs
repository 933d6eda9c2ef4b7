using System.Globalization;
using System.Text.Json;
using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Commands.Transactions;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Host.Commands.Backups;

/// <summary>Prints backups and their sections.</summary>
internal sealed class BackupPrinter(Output output, Func<TikvBytes, string> keyText)
{
    public static string Amount(long keys, long bytes, TimeSpan took) =>
        string.Create(
            CultureInfo.InvariantCulture,
            $"{keys:N0} {Plurals.Plural(keys, "key")}, {Sizes.Text(bytes)}, in {took.TotalSeconds:0.0} s"
        );

    public void List(IReadOnlyList<BackupInfo> backups)
    {
        if (output.Json)
        {
            foreach (var backup in backups)
                Json(backup, backup.Sections);
            return;
        }

        string[] columns = ["name", "state", "time", "cluster", "of", "keys", "size", "stored"];
        output.Table(
            columns,
            backups.Select(b =>
                b.Problem is not null
                    ? new[] { b.Name, StateOf(b), "", "", "", "", "", "" }
                    :
                    [
                        b.Name,
                        StateOf(b),
                        TimeOf(b),
                        $"{b.ClusterId}",
                        b.Scope,
                        Number(b.Keys),
                        Sizes.Text(b.Bytes),
                        StoredOf(b),
                    ]
            )
        );
        foreach (var problem in backups.Select(b => b.Problem).OfType<string>())
            output.Alert(problem);
    }

    public void Show(BackupInfo backup)
    {
        if (!output.Json)
        {
            output.Line($"backup     {backup.Name} ({StateOf(backup)})");
            output.Line($"of         {backup.Scope} (cluster {backup.ClusterId}, API mode {ModeOf(backup)})");
            output.Line($"time       {TimeOf(backup)} (timestamp {backup.Timestamp})");
            output.Line(
                $"size       {Number(backup.Keys)} keys, {Sizes.Text(backup.Bytes)}; stored in {StoredOf(backup)}"
            );
            foreach (var id in backup.OmittedImports)
                output.Line($"without    the keys of import {id}, which was unfinished");
            if (backup.EtcdKeys > 0)
                output.Line($"etcd       {Plurals.Count(backup.EtcdKeys, "key")}");
            List("settings", backup.Settings.Select(s => $"{s.Key} = {s.Value}"));
            List("rules", backup.PlacementRules);
            if (backup.Access is { } access)
            {
                output.Line($"access     {(access.IsEnabled ? "on" : "off")}");
                List("grants", access.Grants.Select(grant => grant.Describe()));
                List("limits", access.Limits.Select(limit => $"of {limit.Keyspace}"));
            }

            List("schedules", backup.Schedules);
            output.Line("");
        }

        Sections(backup, backup.Sections);

        void List(string label, IEnumerable<string> items)
        {
            if (string.Join(", ", items) is { Length: > 0 } text)
                output.Line($"{label, -10} {text}");
        }
    }

    public void Logs(IReadOnlyList<BackupLogInfo> logs)
    {
        foreach (var log in logs)
        {
            if (output.Json)
            {
                output.JsonLine(json => Write(json, log));
            }
            else
            {
                output.Line($"\nlog        {log.Name}, stored in {Sizes.Text(log.StoredBytes)}");
                output.Line($"of         {log.Scope} (cluster {log.ClusterId})");
                foreach (
                    var window in log
                        .Windows.Select(window => $"{window}")
                        .DefaultIfEmpty("nothing: the log lacks a full backup")
                )
                    output.Line($"restorable {window}");
            }

            foreach (var problem in log.Problems)
                output.Alert(problem);
        }
    }

    public void Sections(BackupInfo backup, IReadOnlyList<BackupSection>? sections)
    {
        if (output.Json)
            Json(backup, sections);
        else if (sections is null)
            output.Message("the keyspaces and checksums are encrypted: give the encryption key to see them");
        else
            output.Table(
                ["keyspace", "kind", "range", "keys", "size", "checksum"],
                sections.Where(IsWorthShowing).Select(Row)
            );
        if (sections?.Any(s => s is { Kind: KeyKinds.Raw, Keys: > 0 }) == true)
            output.Message("raw keys have no timestamps, so the backup has them consistent within each region only");
    }

    public void Comparisons(IReadOnlyList<SectionComparison> comparisons)
    {
        if (!output.Json)
        {
            output.Table(
                ["in", "keyspace", "kind", "range", "keys", "size", "checksum", ""],
                comparisons
                    .Where(c => IsWorthShowing(c.Backup) || !c.IsEqual)
                    .SelectMany(c =>
                        new string[][]
                        {
                            ["backup", .. Row(c.Backup), ""],
                            ["cluster", .. Row(c.Cluster), c.IsEqual ? "same" : "DIFFERENT"],
                        }
                    )
            );
            return;
        }

        foreach (var comparison in comparisons)
        {
            output.JsonObject(json =>
            {
                json.WriteBoolean("equal", comparison.IsEqual);
                json.WritePropertyName("backup");
                Write(json, comparison.Backup);
                json.WritePropertyName("cluster");
                Write(json, comparison.Cluster);
            });
        }
    }

    private void Json(BackupInfo backup, IReadOnlyList<BackupSection>? sections) =>
        output.JsonLine(json =>
        {
            json.WriteStartObject();
            json.WriteString("name", backup.Name);
            json.WriteString("state", StateOf(backup));
            if (backup.Problem is not null)
            {
                json.WriteString("problem", backup.Problem);
                json.WriteEndObject();
                return;
            }

            json.WriteNumber("clusterId", backup.ClusterId);
            json.WriteString("apiMode", ModeOf(backup));
            json.WriteString("scope", backup.Scope);
            json.WriteString("time", TimeOf(backup));
            json.WriteNumber("timestamp", backup.Timestamp);
            json.WriteNumber("keys", backup.Keys);
            json.WriteNumber("bytes", backup.Bytes);
            json.WriteNumber("storedBytes", backup.StoredBytes);
            json.WriteBoolean("encrypted", backup.IsEncrypted);
            if (sections is not null)
            {
                json.WriteArray("sections", sections.Where(IsWorthShowing), section => Write(json, section));
                json.WriteNumber("etcdKeys", backup.EtcdKeys);
                json.WriteArray("settings", backup.Settings.Keys, json.WriteStringValue);
                json.WriteArray("placementRules", backup.PlacementRules, json.WriteStringValue);
            }

            if (backup.Access is { } access)
            {
                json.WriteBoolean("accessControl", access.IsEnabled);
                json.WriteObjects("grants", access.Grants, grant =>
                {
                    json.WriteString("user", grant.User);
                    json.WriteString("privilege", EnumNames.Of(grant.Privilege));
                    json.WriteString("keyspace", grant.Keyspace);
                });
                json.WriteArray("limitedKeyspaces", access.Limits, limit => json.WriteStringValue(limit.Keyspace));
                json.WriteArray("schedules", backup.Schedules, json.WriteStringValue);
            }

            json.WriteEndObject();
        });

    private void Write(Utf8JsonWriter json, BackupSection section)
    {
        json.WriteStartObject();
        json.WriteString("keyspace", section.Keyspace);
        json.WriteString("kind", KindOf(section));
        json.WriteString("start", keyText(section.Start));
        json.WriteString("end", keyText(section.End));
        json.WriteNumber("keys", section.Keys);
        json.WriteNumber("bytes", section.Bytes);
        json.WriteString("checksum", $"{section.Checksum:x16}");
        json.WriteEndObject();
    }

    private static void Write(Utf8JsonWriter json, BackupLogInfo log)
    {
        json.WriteStartObject();
        json.WriteString("name", log.Name);
        json.WriteString("state", "log");
        json.WriteNumber("clusterId", log.ClusterId);
        json.WriteString("scope", log.Scope);
        json.WriteNumber("storedBytes", log.StoredBytes);
        json.WriteObjects("windows", log.Windows, window =>
        {
            json.WriteNumber("from", window.From);
            json.WriteNumber("to", window.To);
        });
        json.WriteEndObject();
    }

    private string[] Row(BackupSection section) =>
        [
            section.Keyspace ?? "-",
            KindOf(section),
            section.Start.IsEmpty && section.End.IsEmpty
                ? "all"
                : $"[{keyText(section.Start)}, {keyText(section.End)})",
            Number(section.Keys),
            Sizes.Text(section.Bytes),
            $"{section.Checksum:x16}",
        ];

    private static bool IsWorthShowing(BackupSection section) => section.Keyspace is not null || section.Keys > 0;

    private static string KindOf(BackupSection section) => section.Kind == KeyKinds.Raw ? "raw" : "txn";

    private static string StateOf(BackupInfo backup) => backup.State.ToString().ToLowerInvariant();

    private static string ModeOf(BackupInfo backup) => backup.ApiVersion.ToString().ToLowerInvariant();

    private static string TimeOf(BackupInfo backup) => TimestampCommand.Time(backup.Time);

    private static string StoredOf(BackupInfo backup) =>
        Sizes.Text(backup.StoredBytes) + (backup.IsEncrypted ? ", encrypted" : "");

    private static string Number(long number) => number.ToString("N0", CultureInfo.InvariantCulture);
}
