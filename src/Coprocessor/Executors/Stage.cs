using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Executors;

/// <summary>
/// A step of a plan. The scan pushes each row through the stages, so it can pause after any row without keeping a
/// cursor. This base class passes all rows on.
/// </summary>
/// <param name="types">The types of the columns that the stage produces.</param>
internal class Stage(SqlType[] types, Session session)
{
    public SqlType[] Types => types;

    public Stage? Next { get; set; }

    public long ProducedRows { get; private set; }

    /// <summary>About the memory of what the stage keeps.</summary>
    public long MemoryBytes { get; protected set; }

    protected Session Session => session;

    /// <summary>Takes a row. It is valid only during the call: see <see cref="Detach"/>.</summary>
    /// <returns>False if further rows would change nothing.</returns>
    public virtual bool Add(Datum[] row) => Produce(row);

    /// <summary>Returns the rows that the stage has held back until the end of its input.</summary>
    public virtual IEnumerable<Datum[]> Drain() => [];

    /// <inheritdoc cref="Add" path="/returns"/>
    public bool Produce(Datum[] row)
    {
        ProducedRows++;
        return Next?.Add(row) ?? true;
    }

    protected static long SizeOf(Datum[] row) => 48 + row.Sum(value => (long)value.Size);

    /// <summary>Returns a copy of a row that can be kept.</summary>
    protected Datum[] Detach(Datum[] row)
    {
        session.Spend(SizeOf(row));
        return Array.ConvertAll(row, value => value.Detach());
    }
}
