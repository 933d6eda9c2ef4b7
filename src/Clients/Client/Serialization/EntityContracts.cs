using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace TiKvActors.Client.Serialization;

/// <summary>
/// Extends JSON contracts so that they read what they write: through private setters, backing fields and private
/// constructors. A getter with neither a setter nor a field is computed, so it is written but not read.
/// </summary>
[RequiresUnreferencedCode("Uses private members.")]
[RequiresDynamicCode("Creates JSON properties.")]
internal sealed class EntityContracts(IJsonTypeInfoResolver inner) : IJsonTypeInfoResolver
{
    public JsonTypeInfo? GetTypeInfo(Type type, JsonSerializerOptions options)
    {
        var contract = inner.GetTypeInfo(type, options);
        if (contract is not { Kind: JsonTypeInfoKind.Object } || TypeFields.IsOption(type))
            return contract;
        if (TypeFields.IsSystem(type))
        {
            if (!CanRead(contract))
                ExplainFailingGetters(contract.Properties, _ => RoundTripCheck.NeedsConverter(type));
            return contract;
        }

        for (var i = 0; i < contract.Properties.Count; i++)
            contract.Properties[i] = MakeSettable(contract, contract.Properties[i]);
        if (contract.CreateObject is null && !type.IsAbstract)
            ChooseConstructor(contract);
        ExplainFailingGetters(contract.Properties.Where(property => !TypeFields.IsStored(property)), property =>
            $"The computed property {type.Name}.{TypeFields.NameOf(property)} throws: mark it [JsonIgnore]."
        );
        return contract;
    }

    private JsonPropertyInfo MakeSettable(JsonTypeInfo contract, JsonPropertyInfo property)
    {
        if (property.Get is null || property.AttributeProvider is not MemberInfo member || TypeFields.IsIgnored(member))
            return property;
        var field = TypeFields.BackingField(member);
        var setter = (member as PropertyInfo)?.SetMethod;
        // A generated contract has a setter that throws for an init-only property.
        var isGeneratedInit = property.AssociatedParameter is { IsMemberInitializer: true };
        if (property.Set is null && setter is null && field is not null)
            property = BindToField(contract, property, field);
        else if (setter is not null && (isGeneratedInit || (property.Set is null && CanRead(property))))
            property.Set = ((PropertyInfo)member).SetValue;

        if (
            property.Set is { } set
            && field?.FieldType == property.PropertyType
            && ItemType(field.FieldType) is not null
        )
            property.Set = (owner, value) => set(owner, CollectionComparers.Keep(field.GetValue(owner), value));
        return property;
    }

    private JsonPropertyInfo BindToField(JsonTypeInfo contract, JsonPropertyInfo property, FieldInfo field)
    {
        if (TypeFields.IsIgnored(field) || field.IsDefined(typeof(JsonIncludeAttribute)))
            return property;
        var type = field.FieldType;
        if (type.IsAssignableFrom(property.PropertyType))
        {
            if (CanRead(property))
                property.Set = field.SetValue;
            return property;
        }

        var isView = ItemType(type) is { } item && item == ItemType(property.PropertyType);
        if (!isView)
            return property;
        var ofField = inner.GetTypeInfo(type, contract.Options);
        var hasSameJson = ofField?.Kind == inner.GetTypeInfo(property.PropertyType, contract.Options)?.Kind;
        if (
            property is { CustomConverter: null, AssociatedParameter: null, IsExtensionData: false }
            && hasSameJson
            && CanRead(ofField)
        )
        {
            // Store the collection itself: its view may be filtered, or of a class that JSON can't create.
            var direct = contract.CreateJsonPropertyInfo(type, property.Name);
            direct.AttributeProvider = property.AttributeProvider;
            direct.IsGetNullable &= property.IsGetNullable;
            direct.Order = property.Order;
            direct.NumberHandling = property.NumberHandling;
            direct.Get = field.GetValue;
            direct.Set = field.SetValue;
            if (property.ShouldSerialize is { } condition)
                direct.ShouldSerialize = (owner, _) => condition(owner, property.Get!(owner));
            return direct;
        }

        if (CanRead(property) && type.GetConstructor([property.PropertyType]) is { } copy)
            property.Set = (owner, items) =>
                field.SetValue(
                    owner,
                    CollectionComparers.Keep(field.GetValue(owner), items is null ? null : copy.Invoke([items]))
                );
        return property;
    }

    /// <summary>
    /// Chooses the constructor for reads. It prefers one without parameters, because the others often initialize a new
    /// entity, for example with a new id.
    /// </summary>
    private static void ChooseConstructor(JsonTypeInfo contract)
    {
        var type = contract.Type;
        var chosen = contract.ConstructorAttributeProvider as ConstructorInfo;
        var bound = contract.Properties.Where(p => p.AssociatedParameter is { IsMemberInitializer: false }).ToList();
        var isUsable = chosen?.GetParameters().Length == bound.Count;
        if (isUsable && (chosen!.IsDefined(typeof(JsonConstructorAttribute)) || bound.Exists(p => p.Set is null)))
            return;
        if (type.GetConstructor(TypeFields.Declared, Type.EmptyTypes) is { } parameterless)
            contract.CreateObject = () => parameterless.Invoke(null);
        // No initializer runs here, so every field must come from the JSON.
        else if (!isUsable && !TypeFields.Unstored(type, contract).Any())
            contract.CreateObject = () => RuntimeHelpers.GetUninitializedObject(type);
    }

    /// <summary>
    /// A property that can't be read gets no setter, so that the values that contain it stay readable.
    /// <see cref="RoundTripCheck"/> refuses to write more of them.
    /// </summary>
    private bool CanRead(JsonPropertyInfo property) =>
        property.CustomConverter is not null
        || (
            property.PropertyType != typeof(object)
            && CanRead(inner.GetTypeInfo(property.PropertyType, property.Options))
        );

    private bool CanRead(JsonTypeInfo? contract)
    {
        if (contract is null)
            return false;
        if (contract.Kind == JsonTypeInfoKind.None || contract.PolymorphismOptions is not null)
            return true;
        var type = contract.Type;
        if (TypeFields.IsOption(type))
            return CanRead(inner.GetTypeInfo(contract.ElementType!, contract.Options));
        var isCreatable = contract.CreateObject is not null || contract.ConstructorAttributeProvider is not null;
        if (contract.ElementType is { } element)
        {
            isCreatable |= type.IsArray || type.IsValueType || type.Namespace == "System.Collections.Immutable";
            isCreatable |= type.IsInterface && type.Name != typeof(IReadOnlySet<>).Name;
            return isCreatable && (element == type || CanRead(inner.GetTypeInfo(element, contract.Options)));
        }

        return TypeFields.IsSystem(type)
            ? isCreatable && contract.Properties.Any(TypeFields.IsStored)
            : !type.IsAbstract;
    }

    /// <summary>Explains getters that throw, such as <c>IPAddress.ScopeId</c>. JSON adds the path.</summary>
    private static void ExplainFailingGetters(
        IEnumerable<JsonPropertyInfo> properties,
        Func<JsonPropertyInfo, string> explain
    )
    {
        foreach (var property in properties.Where(p => p.Get is not null))
        {
            var get = property.Get!;
            property.Get = owner =>
            {
                try
                {
                    return get(owner);
                }
                catch (Exception e)
                {
                    throw new NotSupportedException(explain(property), e);
                }
            };
        }
    }

    /// <summary>Returns null unless the type is a generic collection.</summary>
    private static Type? ItemType(Type type) =>
        type == typeof(string)
            ? null
            : type.GetInterfaces()
                .Append(type)
                .FirstOrDefault(i => i.IsGenericType && i.GetGenericTypeDefinition() == typeof(IEnumerable<>))
                ?.GenericTypeArguments[0];
}
