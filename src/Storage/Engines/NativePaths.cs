using System.Runtime.InteropServices;

namespace TiKvActors.Storage.Engines;

/// <summary>
/// Paths in UTF-8, which RocksDB expects on all systems. Where RocksDbSharp takes the path of an SST file as a string,
/// it passes it in the code page of Windows.
/// </summary>
internal sealed class NativePaths(params string[] paths) : IDisposable
{
    /// <summary>The null-terminated strings. Valid until disposal.</summary>
    public nint[] Pointers { get; } = Array.ConvertAll(paths, Marshal.StringToCoTaskMemUTF8);

    /// <summary>Returns a path as RocksDbSharp's errors spell it: they read UTF-8 as the code page.</summary>
    public static string AsInErrors(string path)
    {
        using var native = new NativePaths(path);
        return Marshal.PtrToStringAnsi(native.Pointers[0])!;
    }

    public void Dispose() => Array.ForEach(Pointers, Marshal.FreeCoTaskMem);
}
