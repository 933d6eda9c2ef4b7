using System.Collections;
using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;

namespace TiKvActors.Client.Serialization;

/// <summary>Handles the comparers of sets and dictionaries, which JSON doesn't hold. Thread-safe.</summary>
internal static class CollectionComparers
{
    private static readonly ConcurrentDictionary<Type, PropertyInfo?> _properties = new();

    /// <summary>Returns whether a collection has a comparer, other than the default, that its copy lacks.</summary>
    public static bool IsLost(object collection, object copy)
    {
        var property = PropertyOf(collection);
        var comparer = property?.GetValue(collection);
        if (comparer is null || IsDefault(comparer))
            return false;
        if (comparer == StringComparer.Ordinal && property!.PropertyType == typeof(IEqualityComparer<string>))
            return false;
        var other = PropertyOf(copy)?.GetValue(copy);
        return comparer is StringComparer ? !comparer.Equals(other) : comparer.GetType() != other?.GetType();
    }

    /// <summary>Gives a collection that was read the class and the comparer of the one that it replaces.</summary>
    [RequiresUnreferencedCode("Calls the constructors of collections.")]
    public static object? Keep(object? initial, object? read)
    {
        if (initial is null || read is not IEnumerable items || PropertyOf(initial) is not { } property)
            return read;
        if (initial.GetType() == read.GetType() && !IsLost(initial, read))
            return read;
        if (initial.GetType().GetConstructor([read.GetType(), property.PropertyType]) is not { } constructor)
            return read;
        // A value that was written without the comparer may have keys that it would merge. They all stay readable.
        try
        {
            var kept = (IEnumerable)constructor.Invoke([read, property.GetValue(initial)]);
            return kept.Cast<object>().Count() == items.Cast<object>().Count() ? kept : read;
        }
        catch (TargetInvocationException e) when (e.InnerException is ArgumentException)
        {
            return read;
        }
    }

    private static PropertyInfo? PropertyOf(object collection) => _properties.GetOrAdd(collection.GetType(), Find);

    [DynamicDependency("Comparer", typeof(Dictionary<,>))]
    [DynamicDependency("Comparer", typeof(HashSet<>))]
    [DynamicDependency("Comparer", typeof(SortedDictionary<,>))]
    [DynamicDependency("Comparer", typeof(SortedSet<>))]
    [UnconditionalSuppressMessage("Trimming", "IL2070", Justification = "The usual collections are listed.")]
    private static PropertyInfo? Find(Type type) => type.GetProperty("Comparer") ?? type.GetProperty("KeyComparer");

    /// <summary>Recognizes the default comparers by name, because Native AOT cannot construct generic types.</summary>
    private static bool IsDefault(object comparer) =>
        comparer.GetType()
            is {
                Namespace: "System.Collections.Generic",
                Name: not ("ComparisonComparer`1" or "DelegateEqualityComparer`1" or nameof(ReferenceEqualityComparer))
            };
}
