using System.Runtime.InteropServices;
using RocksDbSharp;

namespace TiKvActors.Regions.Tests;

internal static class DiskFaults
{
    /// <summary>Returns the exception that RocksDB throws with this message. It frees the copy of the text.</summary>
    public static RocksDbException Of(string message) => new(Marshal.StringToHGlobalAnsi(message));
}
