using System.Buffers;
using System.Numerics;

namespace TiKvActors.Node.Grpc.Admission;

/// <summary>
/// Lends the arrays for encoded messages. Nobody pays for a pool's idle arrays, and the shared pool keeps dozens of
/// each size, so long messages have a small pool of their own. Thread-safe.
/// </summary>
internal static class MessageBuffers
{
    private const int MaxPooledBytes = 8 << 20;

    private static readonly ArrayPool<byte> _long = ArrayPool<byte>.Create(MaxPooledBytes, maxArraysPerBucket: 2);

    /// <summary>Returns the size of a new array for a message.</summary>
    public static int SizeFor(int length) =>
        length <= MaxPooledBytes ? (int)BitOperations.RoundUpToPowerOf2((uint)length) : length;

    public static ArraySegment<byte> Rent(int length) =>
        new(PoolFor(length)?.Rent(length) ?? GC.AllocateUninitializedArray<byte>(length), 0, length);

    public static void Return(ArraySegment<byte> buffer) => PoolFor(buffer.Count)?.Return(buffer.Array!);

    private static ArrayPool<byte>? PoolFor(int length) =>
        length switch
        {
            0 or > MaxPooledBytes => null,
            <= CallAccount.ShortBytes => ArrayPool<byte>.Shared,
            _ => _long,
        };
}
