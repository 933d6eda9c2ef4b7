using System.Text;
using System.Text.Json;
using TiKvActors.Protocol;

namespace TiKvActors.Node.Management;

/// <summary>
/// Writes the members of the Akka cluster, as one node sees them, and whether one of them is safe to stop, as JSON.
/// </summary>
internal static class ClusterJson
{
    public static string Text(ClusterStateResponse state) => Text(json => Write(json, state));

    public static string Text(Action<Utf8JsonWriter> write)
    {
        using var buffer = new MemoryStream();
        using (var json = new Utf8JsonWriter(buffer))
            write(json);
        return Encoding.UTF8.GetString(buffer.ToArray());
    }

    /// <param name="reasons">Why the node should not stop.</param>
    public static void WriteSafeToStop(Utf8JsonWriter json, IReadOnlyList<string> reasons)
    {
        json.WriteStartObject();
        json.WriteBoolean("safe", reasons.Count == 0);
        json.WriteStartArray("reasons");
        foreach (var reason in reasons)
            json.WriteStringValue(reason);
        json.WriteEndArray();
        json.WriteEndObject();
    }

    public static void Write(Utf8JsonWriter json, ClusterVersionStatus status)
    {
        json.WriteStartObject();
        json.WriteNumber("clusterVersion", status.Version);
        json.WriteBoolean("held", status.IsHeld);
        json.WriteNumber("next", status.Next);
        json.WriteStartArray("nodes");
        foreach (var node in status.Nodes)
        {
            json.WriteStartObject();
            json.WriteString("address", node.Address);
            json.WriteString("release", node.Release);
            json.WriteNumber("newest", node.Newest);
            json.WriteBoolean("silent", node.IsSilent);
            json.WriteBoolean("holdsBack", node.HoldsBack);
            json.WriteEndObject();
        }

        json.WriteEndArray();
        json.WriteEndObject();
    }

    public static void Write(Utf8JsonWriter json, ClusterStateResponse state)
    {
        json.WriteStartObject();
        json.WriteString("asked", state.Self.Address);
        json.WriteString("leader", state.Leader);
        json.WriteString("pd", state.Pd);
        json.WritePropertyName("versions");
        if (state.Versions is null)
            json.WriteNullValue();
        else
            Write(json, state.Versions);
        json.WriteStartArray("members");
        foreach (var member in state.Members)
        {
            json.WriteStartObject();
            json.WriteString("address", member.Address);
            json.WriteNumber("uid", member.Uid);
            json.WriteString("status", member.Status);
            json.WriteBoolean("unreachable", member.Unreachable);
            json.WriteStartArray("roles");
            foreach (var role in member.Roles)
                json.WriteStringValue(role);
            json.WriteEndArray();
            json.WriteEndObject();
        }

        json.WriteEndArray();
        json.WriteEndObject();
    }
}
