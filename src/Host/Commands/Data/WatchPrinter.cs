using System.Text.Json;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Commands.Transactions;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Data;

/// <summary>Prints the updates of a watch: a line for each change, or a line of JSON for each update.</summary>
internal sealed class WatchPrinter(
    Output output,
    ClusterClock clock,
    WatchOptions options,
    bool showsProgress,
    Func<TikvBytes, string> format
)
{
    /// <summary>The last message about the state of the watch.</summary>
    private string? _state;

    public void Print(WatchUpdate update)
    {
        var state = update.Kind switch
        {
            UpdateKind.Waiting => $"waiting for {update.WaitingFor}",
            UpdateKind.Progress => options.Raw
                ? "watching raw keys"
                : "watching transactional keys (for raw keys: --raw)",
            _ => _state,
        };
        if (state != _state)
            output.Message((_state = state)!);
        if (update.Kind == UpdateKind.Waiting || (update.Kind == UpdateKind.Progress && !showsProgress))
            return;

        if (output.Json)
            output.JsonLine(json => Write(json, update));
        else if (update.Kind == UpdateKind.Progress)
            output.Line($"{TimeOf(update.Cursor?.Timestamp ?? 0)}\tprogress\t{update.Cursor}");
        else
            output.Line(string.Join('\n', update.Changes.Select(LineOf)));
        output.Flush();
    }

    private string LineOf(KeyChange change) =>
        string.Join(
                '\t',
                (string[])
                    [
                        TimeOf(change.CommitTimestamp),
                        EnumNames.Of(change.Kind),
                        format(change.Key),
                        format(IsOfRange(change) ? change.EndKey : change.Value),
                        format(change.PreviousValue ?? default),
                    ]
            )
            .TrimEnd('\t');

    private void Write(Utf8JsonWriter json, WatchUpdate update)
    {
        json.WriteStartObject();
        json.WriteString("cursor", update.Cursor?.ToString());
        if (update.IsPartial)
            json.WriteBoolean("partial", true);
        json.WriteObjects("changes", update.Changes, change =>
        {
            json.WriteString("kind", EnumNames.Of(change.Kind));
            json.WriteString("key", format(change.Key));
            if (IsOfRange(change))
                json.WriteString("end", format(change.EndKey));
            if (change.Kind == ChangeKind.Put && !options.KeysOnly)
                json.WriteString("value", format(change.Value));
            if (change.PreviousValue is { } previous)
                json.WriteString("previous", format(previous));
            if (change.CommitTimestamp != 0)
            {
                json.WriteNumber("startTimestamp", change.StartTimestamp);
                json.WriteNumber("commitTimestamp", change.CommitTimestamp);
            }

            if (change.ExpiresAt is { } expiry)
                json.WriteString("expiresAt", expiry.UtcDateTime);
        });
        json.WriteEndObject();
    }

    private static bool IsOfRange(KeyChange change) => change.Kind is ChangeKind.DeleteRange or ChangeKind.Reset;

    private string TimeOf(ulong timestamp) => timestamp == 0 ? "-" : TimestampCommand.Time(clock.TimeOf(timestamp));
}
