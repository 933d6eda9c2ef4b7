using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;

namespace TiKvActors.Client.Serialization;

/// <summary>Examines the values that members get if the JSON lacks them.</summary>
internal static class MemberDefaults
{
    private static readonly Dictionary<Type, string> _samples = new()
    {
        [typeof(string)] = "\"a\"",
        [typeof(int)] = "1",
        [typeof(long)] = "1",
        [typeof(decimal)] = "1",
    };

    /// <summary>Returns whether two reads give a member different defaults, as <c>Guid.NewGuid()</c> does.</summary>
    public static bool Varies(JsonTypeInfo owner, JsonPropertyInfo property)
    {
        var lenient = new JsonSerializerOptions(owner.Options)
        {
            TypeInfoResolver = owner.Options.TypeInfoResolver!.WithAddedModifier(RequireNothing),
        };
        // Constructors often refuse a null or a zero.
        var json = new JsonObject();
        foreach (var other in owner.Properties.Where(p => p != property && p.AssociatedParameter is not null))
        {
            if (other.CustomConverter is null && _samples.TryGetValue(other.PropertyType, out var sample))
                json[other.Name] = JsonNode.Parse(sample);
        }

        try
        {
            var contract = lenient.GetTypeInfo(owner.Type);
            var first = property.Get!(json.Deserialize(contract)!);
            var second = property.Get(json.Deserialize(contract)!);
            return !Equals(first, second) && ToJson(first) != ToJson(second);
        }
        // The type is abstract, or its constructor refuses the samples. The class may still be right.
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return false;
        }

        string ToJson(object? value) => JsonSerializer.Serialize(value, lenient.GetTypeInfo(property.PropertyType));
    }

    private static void RequireNothing(JsonTypeInfo contract)
    {
        foreach (var property in contract.Properties)
            property.IsRequired = false;
    }
}
