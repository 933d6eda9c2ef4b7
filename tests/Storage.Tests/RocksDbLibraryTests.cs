using TiKvActors.Storage.Engines;

namespace TiKvActors.Storage.Tests;

public sealed class RocksDbLibraryTests : IDisposable
{
    private readonly TemporaryDirectory _working = new();

    public void Dispose() => _working.Dispose();

    [Theory]
    [InlineData("librocksdb.so")]
    [InlineData("native/librocksdb-11-jemalloc.so")]
    public void Library_in_the_working_directory_is_refused(string name)
    {
        Directory.CreateDirectory(_working.File("native"));
        RocksDbLibrary.RefuseForeignLibrary(_working.Path);
        var file = Path.GetFullPath(name, _working.Path);
        File.WriteAllText(file, "");

        Assert.Contains(
            file,
            Assert.Throws<StorageException>(() => RocksDbLibrary.RefuseForeignLibrary(_working.Path)).Message
        );
    }
}
