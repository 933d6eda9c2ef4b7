using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using RocksDbSharp;

namespace TiKvActors.Storage.Engines;

/// <summary>
/// Loads RocksDB's native library. RocksDbSharp looks for it in the working directory first, where another user may
/// have left a file, and has no setting against that. It doesn't look where .NET extracts the libraries of a
/// single-file application.
/// </summary>
internal static class RocksDbLibrary
{
    /// <summary>
    /// Loads the program's own library. This changes the working directory briefly, so no other thread may run yet.
    /// </summary>
    public static void LoadAtProgramStart()
    {
        // Without a library for this platform, the program may still run: only a store needs one.
        if (FindOwnDirectory() is not { } own)
            return;
        string working;
        try
        {
            working = Directory.GetCurrentDirectory();
            Directory.SetCurrentDirectory(working);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The process could not return to this directory, and RocksDbSharp can't find anything in it either.
            LoadNow();
            return;
        }

        Directory.SetCurrentDirectory(own);
        LoadNow();
        Directory.SetCurrentDirectory(working);
    }

    /// <summary>Loads the library in an application, whose other threads rely on the working directory.</summary>
    /// <exception cref="StorageException">The working directory has a file that would be loaded instead.</exception>
    internal static void Load()
    {
        if (NativeImport.Auto.LoadedPath is null)
            RefuseForeignLibrary(Directory.GetCurrentDirectory());
        LoadNow();
    }

    /// <inheritdoc cref="Load" path="/exception"/>
    internal static void RefuseForeignLibrary(string working)
    {
        if (Path.GetRelativePath(AppContext.BaseDirectory, working) == ".")
            return;
        string system;
        if (OperatingSystem.IsWindows())
            system = "win";
        else if (OperatingSystem.IsMacOS())
            system = "osx";
        else
            system = "linux";
        var processor = RuntimeInformation.ProcessArchitecture.ToString().ToLowerInvariant();
        var alias = NativeImport.Importers.GetArchName(RuntimeInformation.ProcessArchitecture);
        string[] searched = [$"runtimes/{system}-{processor}/native", $"native/{alias}", "native", alias, ""];
        foreach (var folder in searched.Select(name => Path.Combine(working, name)).Where(Directory.Exists))
        {
            if (FindLibrary(folder) is { } found)
            {
                throw new StorageException(
                    $"RocksDB would be loaded from the working directory ({found}): "
                        + "remove that, or start the program elsewhere"
                );
            }
        }
    }

    private static string? FindOwnDirectory() =>
        $"{AppContext.GetData("NATIVE_DLL_SEARCH_DIRECTORIES")}"
            .Split(Path.PathSeparator)
            .Append(AppContext.BaseDirectory)
            .FirstOrDefault(folder => Directory.Exists(folder) && FindLibrary(folder) is not null);

    private static string? FindLibrary(string folder)
    {
        string[] patterns = ["librocksdb*.so", "librocksdb*.dylib", "rocksdb.dll", "rocksdb-*.dll"];
        try
        {
            return patterns.SelectMany(pattern => Directory.EnumerateFiles(folder, pattern)).FirstOrDefault();
        }
        catch (UnauthorizedAccessException)
        {
            return $"{folder} can't be listed, so it may have a library";
        }
    }

    private static void LoadNow() => RuntimeHelpers.RunClassConstructor(typeof(Native).TypeHandle);
}
