using System.Globalization;
using System.Text;
using System.Text.Json;
using TiKvActors.Actors.Membership;
using TiKvActors.Protocol;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Node.Management;

/// <summary>
/// Writes the members of an Akka cluster, as one of them sees them, and whether one of them is safe to stop, as JSON.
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

    /// <summary>Returns the members in the shape of <c>/cluster/members</c> of Akka Management on the JVM.</summary>
    public static string TextOfAkkaManagement(AkkaCluster cluster)
    {
        var state = cluster.State;
        var view = ClusterAdministration.Members(cluster, state);
        return JsonSerializer.Serialize(
            new
            {
                selfNode = UrlOf(view.Self.Address),
                members = view.Members.Select(member => new
                {
                    node = UrlOf(member.Address),
                    nodeUid = member.Uid.ToString(CultureInfo.InvariantCulture),
                    status = member.Status,
                    roles = member.Roles,
                }),
                unreachable = view
                    .Members.Where(member => member.Unreachable || member.UnreachableFrom.Count > 0)
                    .Select(member => new
                    {
                        node = UrlOf(member.Address),
                        observedBy = member.UnreachableFrom.Select(UrlOf),
                    }),
                leader = UrlOf(view.Leader),
                oldest = UrlOf(view.Oldest),
                oldestPerRole = state
                    .Members.SelectMany(member => member.Roles)
                    .Distinct()
                    .Select(role => (Role: role, Oldest: ClusterAdministration.FindOldest(state, role)))
                    .Where(of => of.Oldest is not null)
                    .ToDictionary(of => of.Role, of => of.Oldest!.Address.ToString()),
            }
        );

        string? UrlOf(string address) =>
            address.Length == 0 ? null : $"{cluster.SelfAddress.Protocol}://{cluster.SelfAddress.System}@{address}";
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
