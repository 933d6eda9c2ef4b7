namespace TiKvActors.Storage.Tests;

/// <summary>
/// A test that Windows skips. There, symbolic links need a privilege, an open file can't be deleted, and RocksDB's
/// errors have other words.
/// </summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class UnixFactAttribute : FactAttribute
{
    public UnixFactAttribute() => Skip = OperatingSystem.IsWindows() ? "needs the files of Unix" : null;
}
