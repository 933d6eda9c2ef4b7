using System.Security.Cryptography;
using TiKvActors.Client;

namespace TiKvActors.Backup;

/// <summary>
/// A key of 256 bits that encrypts backups with AES-GCM. No message and no member reveals it. Thread-safe.
/// </summary>
public sealed class BackupKey
{
    private const int KeyBytes = 32;
    private const int NonceBytes = 12;
    private const int TagBytes = 16;

    private readonly byte[] _key;

    /// <summary>Creates a key from 32 random bytes.</summary>
    /// <exception cref="InvalidRequestException">The key has another length.</exception>
    public BackupKey(ReadOnlySpan<byte> key) =>
        _key =
            key.Length == KeyBytes
                ? key.ToArray()
                : throw new InvalidRequestException($"an encryption key has {KeyBytes} bytes, not {key.Length}");

    /// <summary>The file in which nodes look for their copy of the key; empty if none.</summary>
    internal string SourceFile { get; private init; } = "";

    /// <summary>The variable in which nodes look for their copy of the key; empty if none.</summary>
    internal string SourceVariable { get; private init; } = "";

    /// <summary>Reads a key from a file of 64 hexadecimal digits.</summary>
    /// <exception cref="InvalidRequestException">The file cannot be read, or has something else.</exception>
    public static BackupKey FromFile(string path)
    {
        RefuseKeyAsName(path);
        try
        {
            using var file = File.OpenText(path);
            var text = new char[1024];
            var key = Parse(text.AsSpan(0, file.ReadBlock(text)), $"the key file {path}");
            var full = Path.GetFullPath(path);
            // A node must not open a pipe, or a name such as /dev/stdin, which means something else in each process.
            var isPlainFile = file.BaseStream.CanSeek && full.Split('/') is not ["", "dev" or "proc", ..];
            return new BackupKey(key) { SourceFile = isPlainFile ? full : "" };
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or ArgumentException)
        {
            throw new InvalidRequestException($"the key file {path} cannot be read: {e.Message}");
        }
    }

    /// <summary>Reads a key from an environment variable of 64 hexadecimal digits.</summary>
    /// <exception cref="InvalidRequestException">The variable is not set, or has something else.</exception>
    public static BackupKey FromEnvironment(string variable)
    {
        RefuseKeyAsName(variable);
        return Environment.GetEnvironmentVariable(variable) is { } text
            ? new BackupKey(Parse(text, $"the environment variable {variable}")) { SourceVariable = variable }
            : throw new InvalidRequestException(
                $"the environment variable {variable}, which should have the encryption key, is not set"
            );
    }

    /// <returns>Null if both names are empty.</returns>
    internal static BackupKey? FromSource(string file, string variable)
    {
        if (file.Length > 0)
            return FromFile(file);
        return variable.Length > 0 ? FromEnvironment(variable) : null;
    }

    /// <returns>A random nonce, the ciphertext and the tag.</returns>
    internal byte[] Encrypt(ReadOnlySpan<byte> plain, ReadOnlySpan<byte> associated)
    {
        var encrypted = GC.AllocateUninitializedArray<byte>(NonceBytes + plain.Length + TagBytes);
        RandomNumberGenerator.Fill(encrypted.AsSpan(..NonceBytes));
        using var aes = new AesGcm(_key, TagBytes);
        aes.Encrypt(
            encrypted.AsSpan(..NonceBytes),
            plain,
            encrypted.AsSpan(NonceBytes..^TagBytes),
            encrypted.AsSpan(^TagBytes..),
            associated
        );
        return encrypted;
    }

    /// <exception cref="CryptographicException">Another key has encrypted the bytes, or they were altered.</exception>
    internal byte[] Decrypt(ReadOnlySpan<byte> encrypted, ReadOnlySpan<byte> associated)
    {
        if (encrypted.Length < NonceBytes + TagBytes)
            throw new CryptographicException("the encrypted bytes are truncated");
        var plain = GC.AllocateUninitializedArray<byte>(encrypted.Length - NonceBytes - TagBytes);
        using var aes = new AesGcm(_key, TagBytes);
        aes.Decrypt(
            encrypted[..NonceBytes],
            encrypted[NonceBytes..^TagBytes],
            encrypted[^TagBytes..],
            plain,
            associated
        );
        return plain;
    }

    private static byte[] Parse(ReadOnlySpan<char> text, string origin) =>
        IsKey(text.Trim())
            ? Convert.FromHexString(text.Trim())
            : throw new InvalidRequestException(
                $"{origin} must have 64 hexadecimal digits, as 'openssl rand -hex 32' prints them"
            );

    /// <summary>Keeps a key that is given by mistake out of the messages that quote the name.</summary>
    private static void RefuseKeyAsName(string name)
    {
        if (IsKey(name))
            throw new InvalidRequestException(
                "give the name of the file or variable that has the encryption key, not the key itself"
            );
    }

    private static bool IsKey(ReadOnlySpan<char> text) =>
        text.Length == 2 * KeyBytes && text.ToArray().All(char.IsAsciiHexDigit);
}
