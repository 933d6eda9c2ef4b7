using System.ComponentModel.DataAnnotations.Schema;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace TiKvActors.Client.Serialization;

/// <summary>Relates the fields of a type to its JSON contract. It finds no fields in a trimmed program.</summary>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = "Trimming turns reflection off.")]
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = "Trimming turns reflection off.")]
internal static class TypeFields
{
    public const BindingFlags Declared =
        BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly;

    public static bool IsSystem(Type type) => $"{type.Namespace}.".StartsWith("System.", StringComparison.Ordinal);

    /// <summary>Returns whether a type is a number or an enum.</summary>
    public static bool IsNumber(Type type) => Type.GetTypeCode(type) is >= TypeCode.SByte and <= TypeCode.Decimal;

    /// <summary>Returns whether a property is both written and read.</summary>
    public static bool IsStored(JsonPropertyInfo property) =>
        property.Get is not null && (property.Set is not null || property.AssociatedParameter is not null);

    /// <summary>Returns whether a read fills the object that a property has already.</summary>
    public static bool IsPopulated(JsonPropertyInfo property, JsonTypeInfo owner)
    {
        var isMutable = !property.PropertyType.IsValueType && property.PropertyType != typeof(string);
        var handling = owner.PreferredPropertyObjectCreationHandling ?? owner.Options.PreferredObjectCreationHandling;
        return isMutable && (property.ObjectCreationHandling ?? handling) == JsonObjectCreationHandling.Populate;
    }

    /// <summary>Returns whether a type is an option of F#. Its JSON is that of its value, or null.</summary>
    public static bool IsOption(Type type) =>
        type is { Namespace: "Microsoft.FSharp.Core", Name: "FSharpOption`1" or "FSharpValueOption`1" };

    /// <summary>Returns the value of an option; null if it has none.</summary>
    public static object? ValueOf(object? option) =>
        option?.GetType().GetFields(Declared).Single(field => field.Name is "value" or "item").GetValue(option);

    /// <summary>Returns the contract of a type, or of the type that it makes nullable.</summary>
    public static JsonTypeInfo ContractOf(Type type, JsonSerializerOptions options)
    {
        var contract = options.GetTypeInfo(type);
        var isBuiltInNullable = contract.ElementType is not null && Nullable.GetUnderlyingType(type) is not null;
        return isBuiltInNullable ? options.GetTypeInfo(contract.ElementType!) : contract;
    }

    /// <summary>Returns whether the application has said that a member need not come back.</summary>
    public static bool IsIgnored(MemberInfo member) =>
        member.IsDefined(typeof(NotMappedAttribute))
        || member.GetCustomAttribute<JsonIgnoreAttribute>()?.Condition
            is JsonIgnoreCondition.Always
                or JsonIgnoreCondition.WhenReading
                or JsonIgnoreCondition.WhenWriting;

    /// <summary>Returns the name in the source code: the compiler's fields are named &lt;Name&gt;suffix.</summary>
    public static string NameOf(MemberInfo member) => member.Name.TrimStart('<').Split('>')[0];

    public static string NameOf(JsonPropertyInfo property) =>
        (property.AttributeProvider as MemberInfo)?.Name ?? property.Name;

    /// <summary>Returns a member's field: the compiler's, or one that follows EF Core's naming conventions.</summary>
    public static FieldInfo? BackingField(ICustomAttributeProvider? member)
    {
        if (member is not PropertyInfo property)
            return member as FieldInfo;
        var name = property.Name;
        var camel = JsonNamingPolicy.CamelCase.ConvertName(name);
        string[] names = [name, $"_{camel}", $"_{name}", camel, $"m_{camel}", $"m_{name}"];
        var fields = MembersOf(property.DeclaringType!).OfType<FieldInfo>().ToLookup(NameOf);
        return names.SelectMany(candidate => fields[candidate]).FirstOrDefault();
    }

    /// <summary>Returns the fields that back none of the contract's stored properties.</summary>
    public static IEnumerable<FieldInfo> Unstored(Type type, JsonTypeInfo? contract)
    {
        var stored = contract?.Properties.Where(IsStored).Select(p => BackingField(p.AttributeProvider));
        return MembersOf(type).Except(stored ?? []).OfType<FieldInfo>();
    }

    /// <summary>Returns the unstored fields, except for ignored ones and event handlers.</summary>
    public static IEnumerable<FieldInfo> Hidden(Type type, JsonTypeInfo? contract) =>
        Unstored(type, contract)
            .Except(MembersOf(type).Where(IsIgnored).Select(BackingField).OfType<FieldInfo>())
            .Where(field => !field.FieldType.IsAssignableTo(typeof(Delegate)));

    private static IEnumerable<MemberInfo> MembersOf(Type type)
    {
        if (!JsonSerializer.IsReflectionEnabledByDefault)
            return [];
        var inherited = type.BaseType is null ? [] : MembersOf(type.BaseType);
        return [.. type.GetFields(Declared), .. type.GetProperties(Declared), .. inherited];
    }
}
