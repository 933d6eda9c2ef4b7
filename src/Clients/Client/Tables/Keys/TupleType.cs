using System.Runtime.CompilerServices;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Tables;

/// <summary>The type of a table's keys, or of an index's values: a single element, or a value tuple.</summary>
internal sealed class TupleType
{
    /// <param name="subject">Names the table or the index in errors.</param>
    /// <exception cref="ArgumentException">A tuple cannot hold one of the elements.</exception>
    public TupleType(Type type, string subject)
    {
        Subject = subject;
        type = Nullable.GetUnderlyingType(type) ?? type;
        var types = type.IsAssignableTo(typeof(ITuple)) && type.IsGenericType ? type.GenericTypeArguments : [type];
        Elements = Array.ConvertAll(types, element => new ElementType(element, subject));
        Name = $"({string.Join(", ", Elements.AsEnumerable())})";
    }

    public string Subject { get; }

    public ElementType[] Elements { get; }

    /// <summary>The form that a table's definition stores, such as <c>(string, descending DateTime)</c>.</summary>
    public string Name { get; }

    /// <summary>Encodes a value of this type.</summary>
    public TupleKey Encode(object? value)
    {
        var writer = new TupleWriter(stackalloc byte[TupleWriter.UsualBytes]);
        for (var i = 0; i < Elements.Length; i++)
            writer.Write(Elements[i].Encode(value is ITuple tuple ? tuple[i] : value));
        return TupleKey.FromEncoded(writer.ToArray());
    }

    /// <inheritdoc cref="ElementType.Convert"/>
    public object? Convert(int position, object? value) => ElementAt(position).Convert(value, Subject);

    /// <exception cref="InvalidRequestException">There is no such element.</exception>
    public ElementType ElementAt(int position) =>
        Elements.ElementAtOrDefault(position)
        ?? throw new InvalidRequestException($"the query has more elements than {Subject}, which has {Name}");
}
