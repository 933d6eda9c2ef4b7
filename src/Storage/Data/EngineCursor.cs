using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using RocksDbSharp;
using TiKvActors.Storage.Engines;

namespace TiKvActors.Storage.Data;

/// <summary>
/// An iterator of RocksDB over the keys of one column family in [start, end). Keys are region keys. <see cref="Valid"/>
/// throws if a read failed. Keeps the engine open until it is disposed. Not thread-safe.
/// </summary>
internal abstract unsafe class EngineCursor : IForwardCursor
{
    private readonly DataEngine _engine;
    private readonly ColumnFamily _family;
    private readonly int _prefixBytes;
    private readonly SnapshotReadOptions _options;
    private Iterator? _iterator;
    private bool _isAtKey;

    // Points to the current key in RocksDB's memory, because scans look at each key several times. Null after every
    // move, until the key is read.
    private byte* _key;
    private int _keyBytes;

    /// <param name="options">The cursor disposes of them.</param>
    protected EngineCursor(
        DataSnapshot snapshot,
        ColumnFamily family,
        ReadOnlySpan<byte> start,
        ReadOnlySpan<byte> end,
        SnapshotReadOptions options
    )
    {
        _engine = snapshot.Engine;
        Watchdog = snapshot.Watchdog;
        _family = family;
        _prefixBytes = Keys.DataPrefix(family).Length;
        var from = Keys.Data(family, start);
        var to = Keys.DataRangeEnd(family, end);
        // RocksDB doesn't accept inverted bounds. An inverted range is empty.
        if (to.AsSpan().SequenceCompareTo(from) < 0)
            to = from;
        _options = options;
        _options.SetBounds(from, to);
        _iterator = _engine.Db.NewIterator(_engine.Handle(family), _options);
        _engine.Gate.EnterNested();
    }

    /// <exception cref="RocksDbException">The last move failed because of a disk error or a damaged file.</exception>
    public bool Valid => _isAtKey || ValidOrThrow();

    /// <summary>Valid until the cursor moves.</summary>
    public ReadOnlySpan<byte> Key
    {
        get
        {
            if (_key is null)
            {
                var key = IteratorAccessors.Key(PositionedIterator)[_prefixBytes..];
                _key = (byte*)Unsafe.AsPointer(ref MemoryMarshal.GetReference(key));
                _keyBytes = key.Length;
            }
            return new ReadOnlySpan<byte>(_key, _keyBytes);
        }
    }

    /// <summary>Valid until the cursor moves.</summary>
    public ReadOnlySpan<byte> Value => IteratorAccessors.Value(PositionedIterator);

    protected ReadWatchdog? Watchdog { get; }

    // RocksDbSharp checks neither of these two conditions, and RocksDB would crash the process.
    protected Iterator OpenIterator => _iterator ?? throw new ObjectDisposedException(GetType().Name);

    protected Iterator PositionedIterator =>
        Valid ? OpenIterator : throw new InvalidOperationException("the cursor is not at a key");

    /// <summary>Moves to the first key at or after the given one.</summary>
    public virtual void Seek(ReadOnlySpan<byte> regionKey)
    {
        using var read = Watchdog?.Enter();
        NoteMove(OpenIterator.Seek(Keys.Data(_family, regionKey)));
    }

    public void Next()
    {
        using var read = Watchdog?.Enter();
        NoteMove(PositionedIterator.Next());
    }

    public void Dispose()
    {
        if (Interlocked.Exchange(ref _iterator, null) is not { } iterator)
            return;
        _isAtKey = false;
        _key = null;
        iterator.Dispose();
        _options.Dispose();
        _engine.Gate.Exit();
    }

    private bool ValidOrThrow()
    {
        try
        {
            return OpenIterator.ValidOrThrow();
        }
        catch (RocksDbException e)
        {
            _engine.NoteReadError(e);
            throw;
        }
    }

    protected void NoteMove(Iterator iterator)
    {
        _isAtKey = IteratorAccessors.Valid(iterator);
        _key = null;
    }
}
