using System.Security.Cryptography;

namespace TiKvActors.Support;

/// <summary>A temporary directory that is deleted on disposal.</summary>
internal sealed class TemporaryDirectory : IDisposable
{
    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("tkv-tests-");

    public string Path => _directory.FullName;

    public string File(string name) =>
        System.IO.Path.Combine(Path, name.Replace('/', System.IO.Path.DirectorySeparatorChar));

    /// <summary>Copies all files of a directory and of its subdirectories.</summary>
    public static void Copy(string from, string to)
    {
        foreach (var file in Directory.GetFiles(from, "*", SearchOption.AllDirectories))
        {
            var copy = System.IO.Path.Combine(to, System.IO.Path.GetRelativePath(from, file));
            Directory.CreateDirectory(System.IO.Path.GetDirectoryName(copy)!);
            System.IO.File.Copy(file, copy);
        }
    }

    /// <summary>Returns the path and the hash of each file below a directory.</summary>
    public static List<string> HashFiles(string directory) =>
        Directory
            .GetFiles(directory, "*", SearchOption.AllDirectories)
            .Order()
            .Select(file => $"{file} {Convert.ToHexString(SHA256.HashData(System.IO.File.ReadAllBytes(file)))}")
            .ToList();

    public void Dispose() => _directory.Delete(recursive: true);
}
