using TiKvActors.Storage.Engines;

namespace TiKvActors.Storage.Tests;

public sealed class RocksDbLibraryTests : IDisposable
{
    private readonly DirectoryInfo _working = Directory.CreateTempSubdirectory("tkv-library-");

    public void Dispose() => _working.Delete(recursive: true);

    [Theory]
    [InlineData("librocksdb.so")]
    [InlineData("native/librocksdb-11-jemalloc.so")]
    public void Library_in_the_working_directory_is_refused(string name)
    {
        _working.CreateSubdirectory("native");
        RocksDbLibrary.RefuseForeignLibrary(_working.FullName);
        var file = Path.GetFullPath(name, _working.FullName);
        File.WriteAllText(file, "");

        Assert.Contains(
            file,
            Assert.Throws<StorageException>(() => RocksDbLibrary.RefuseForeignLibrary(_working.FullName)).Message
        );
    }
}
