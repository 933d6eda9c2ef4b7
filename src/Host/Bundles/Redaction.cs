using System.Collections;
using System.Text.RegularExpressions;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Bundles;

/// <summary>
/// Removes from a message all that may contain keys, values or secrets. Numbers are kept, bytes are dropped, and a
/// string is kept only if its field is listed here. So a field that is added to a message later is omitted until
/// someone has reviewed it.
/// </summary>
internal static partial class Redaction
{
    public const string LeftOut = "(left out)";

    /// <summary>The text fields that stay, by the name of their message.</summary>
    private static readonly Dictionary<string, string[]> _allowed = new()
    {
        ["metapb.Store"] = ["address", "peer_address", "status_address", "version", "git_hash"],
        ["metapb.StoreLabel"] = ["key", "value"],
        ["tikvactors.ClusterMember"] = ["address", "status", "roles", "unreachable_from"],
        ["tikvactors.ClusterReport"] = ["pd_error", "checks", "skipped_checks"],
        ["tikvactors.ClusterStateResponse"] = ["leader", "pd", "oldest"],
        ["tikvactors.EntityShards"] = ["type_name"],
        ["tikvactors.Finding"] = ["check", "related_checks"],
        ["tikvactors.GetClusterIdentityResponse"] = ["leader_url"],
        ["tikvactors.ListSchedulersResponse"] = ["names"],
        ["tikvactors.MetaMembersResponse.Member"] = ["address"],
        ["tikvactors.NodeReport"] = ["address", "pd_address", "error", "roles", "version", "log_level"],
        ["tikvactors.NodeSetting"] = ["name", "origin"],
        ["tikvactors.NodeVersion"] = ["address", "release"],
        ["tikvactors.Operator"] = ["kind"],
        ["tikvactors.PdSetting"] = ["name", "value", "initial_value"],
        ["tikvactors.RoundTrip"] = ["address"],
        ["tikvactors.Scheduler"] = ["name"],
        ["tikvactors.SlowRequest"] = ["kind", "result", "trace_id"],
        ["tikvactors.StageTime"] = ["stage"],
    };

    /// <summary>Returns a copy of the message with only what may be shared publicly.</summary>
    public static IMessage Of(IMessage message)
    {
        var copy = message.Descriptor.Parser.ParseFrom(message.ToByteString());
        Redact(copy);
        return copy;
    }

    private static void Redact(IMessage message)
    {
        foreach (var field in message.Descriptor.Fields.InFieldNumberOrder())
        {
            if (field.IsMap || field.FieldType == FieldType.Bytes)
            {
                field.Accessor.Clear(message);
                continue;
            }

            switch (field.Accessor.GetValue(message))
            {
                case IMessage inner:
                    Redact(inner);
                    break;
                case IEnumerable<IMessage> list:
                    foreach (var inner in list)
                        Redact(inner);
                    break;
                case string { Length: > 0 } text when !IsAllowed(message, field):
                    field.Accessor.SetValue(message, Replace(text));
                    break;
                case IList texts when field.FieldType == FieldType.String && !IsAllowed(message, field):
                    for (var i = 0; i < texts.Count; i++)
                        texts[i] = LeftOut;
                    break;
            }
        }
    }

    private static bool IsAllowed(IMessage message, FieldDescriptor field) =>
        (message, field.Name) switch
        {
            (Finding finding, "problem" or "remedy") => !finding.HasQuote,

            // Nodes hide secrets, but show their operators paths and labels, which third parties need not see.
            (NodeSetting setting, "value") => setting.Origin == "default" || Quantity().IsMatch(setting.Value),
            _ => _allowed.TryGetValue(message.Descriptor.FullName, out var fields) && fields.Contains(field.Name),
        };

    /// <summary>Keeps the id of a log message, which says what has happened.</summary>
    private static string Replace(string text) =>
        LogId().Match(text) is { Success: true } id ? $"{id.Value} {LeftOut}" : LeftOut;

    [GeneratedRegex(@"^TKA\d{3}\b")]
    private static partial Regex LogId();

    [GeneratedRegex(@"^(on|off|true|false|auto|-?\d{1,12}(\.\d{1,6})? ?(ms|s|m|h|d|[KMGT]i?B|B)?)$")]
    private static partial Regex Quantity();
}
