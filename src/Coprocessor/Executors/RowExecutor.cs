using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Executors;

/// <summary>
/// An executor of a plan. The scan pushes each row through the executors, so it can pause after any row without keeping
/// a cursor. This base class forwards all rows.
/// </summary>
/// <param name="types">The types of the columns that the executor produces.</param>
internal class RowExecutor(SqlType[] types, EvalContext context)
{
    public SqlType[] Types => types;

    public RowExecutor? Next { get; set; }

    public long ProducedRows { get; private set; }

    /// <summary>The executor's approximate memory usage.</summary>
    public long MemoryBytes { get; protected set; }

    protected EvalContext EvalContext => context;

    /// <summary>Takes a row. It is valid only during the call: see <see cref="Detach"/>.</summary>
    /// <returns>False if further rows would change nothing.</returns>
    public virtual bool Add(Datum[] row) => Produce(row);

    /// <summary>
    /// Returns the rows that the executor has buffered until the end of its input. Null only lets the scan pause.
    /// </summary>
    public virtual IEnumerable<Datum[]?> Drain() => [];

    /// <summary>Drops all references to the values of the last row.</summary>
    public virtual void ForgetRow() { }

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
        context.Allocate(SizeOf(row));
        return Array.ConvertAll(row, value => value.Detach());
    }
}
