namespace TiKvActors.Storage.Sst;

/// <summary>
/// The directories in a store's staging/. The simulation has a model that loses what is not synced. All methods block
/// on disk I/O. Thread-safe for different directories.
/// </summary>
internal interface IStagingDisk
{
    IReadOnlyList<StagingId> ListFolders();

    void CreateFolder(StagingId folder);

    /// <summary>Deletes a directory with its files, if it exists.</summary>
    void DeleteFolder(StagingId folder);

    /// <returns>The length of a file in bytes; null if it doesn't exist.</returns>
    long? LengthOf(StagingId folder, string name);

    /// <summary>Fills the buffer from a file, which may still be growing.</summary>
    void Read(StagingId folder, string name, long offset, Span<byte> buffer);

    /// <summary>Adds to the end of a file, which is created if necessary.</summary>
    void Append(StagingId folder, string name, ReadOnlySpan<byte> bytes, bool sync);

    /// <summary>Makes the names of a directory and its files durable.</summary>
    void SyncFolder(StagingId folder);

    ISstWriter CreateTable(StagingId folder, string name, ColumnFamily family);

    /// <summary>
    /// Adds the rows of SST files to the data engine in one durable step, over older rows. The files stay.
    /// </summary>
    /// <param name="region">Its range must contain all rows of the files.</param>
    void Ingest(StagingId folder, IEnumerable<string> names, ColumnFamily family, Protocol.Metapb.Region region);
}

/// <summary>Writes an SST file, from its beginning to its end. Not thread-safe.</summary>
internal interface ISstWriter : IDisposable
{
    /// <summary>True if the file is so large that the next rows should go into another one.</summary>
    bool IsFull { get; }

    /// <summary>Adds a row, whose key must be above all earlier ones.</summary>
    void Put(ReadOnlySpan<byte> regionKey, ReadOnlySpan<byte> value);

    /// <summary>Completes and syncs the file. It must have a row.</summary>
    void Finish();
}
