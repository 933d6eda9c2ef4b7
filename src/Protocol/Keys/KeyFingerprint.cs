using System.Buffers.Binary;
using System.Numerics;

namespace TiKvActors.Protocol.Keys;

/// <summary>
/// Computes FarmHash's 64-bit fingerprint. TiKV's clients use it to recognize which of their keys closes a deadlock.
/// All arithmetic is modulo 2^64.
/// </summary>
internal static class KeyFingerprint
{
    private const ulong K0 = 0xC3A5C85C97CB3127;
    private const ulong K1 = 0xB492B66FBE98F273;
    private const ulong K2 = 0x9AE16A3B2F90404F;
    private const ulong Seed = 81;
    private const int BlockBytes = 64;

    public static ulong Of(ReadOnlySpan<byte> key) =>
        key.Length switch
        {
            0 => K2,
            < 4 => Tiny(key),
            < 8 => Mix((ulong)key.Length + ((ulong)Word32(key) << 3), Word32(key[^4..]), Multiplier(key)),
            <= 16 => Short(key),
            <= 32 => Medium(key),
            <= BlockBytes => OneBlock(key),
            _ => Blocks(key),
        };

    private static ulong Tiny(ReadOnlySpan<byte> key)
    {
        var ends = key[0] + ((uint)key[key.Length / 2] << 8);
        var size = (uint)key.Length + ((uint)key[^1] << 2);
        return Fold(ends * K2 ^ size * K0) * K2;
    }

    private static ulong Short(ReadOnlySpan<byte> key)
    {
        var multiplier = Multiplier(key);
        var first = Word(key) + K2;
        var last = Word(key[^8..]);
        return Mix(Rotate(last, 37) * multiplier + first, (Rotate(first, 25) + last) * multiplier, multiplier);
    }

    private static ulong Medium(ReadOnlySpan<byte> key)
    {
        var multiplier = Multiplier(key);
        var a = Word(key) * K1;
        var b = Word(key[8..]);
        var c = Word(key[^8..]) * multiplier;
        var d = Word(key[^16..]) * K2;
        return Mix(Rotate(a + b, 43) + Rotate(c, 30) + d, a + Rotate(b + K2, 18) + c, multiplier);
    }

    private static ulong OneBlock(ReadOnlySpan<byte> key)
    {
        var multiplier = Multiplier(key);
        var a = Word(key) * K2;
        var b = Word(key[8..]);
        var c = Word(key[^8..]) * multiplier;
        var d = Word(key[^16..]) * K2;
        var y = Rotate(a + b, 43) + Rotate(c, 30) + d;
        var z = Mix(y, a + Rotate(b + K2, 18) + c, multiplier);
        var e = Word(key[16..]) * multiplier;
        var f = Word(key[24..]);
        var g = (y + Word(key[^32..])) * multiplier;
        var h = (z + Word(key[^24..])) * multiplier;
        return Mix(Rotate(e + f, 43) + Rotate(g, 30) + h, e + Rotate(f + a, 18) + g, multiplier);
    }

    private static ulong Blocks(ReadOnlySpan<byte> key)
    {
        var state = new State { X = unchecked(Seed * K2) + Word(key), Y = unchecked(Seed * K1 + 113) };
        state.Z = Fold(state.Y * K2 + 113) * K2;
        var whole = (key.Length - 1) / BlockBytes * BlockBytes;
        for (var at = 0; at < whole; at += BlockBytes)
            state.Add(key[at..], K1, weight: 1);

        // The last block overlaps the one before it.
        var multiplier = K1 + ((state.Z & 0xFF) << 1);
        state.W.Low += (ulong)((key.Length - 1) % BlockBytes);
        state.V.Low += state.W.Low;
        state.W.Low += state.V.Low;
        state.Add(key[^BlockBytes..], multiplier, weight: 9);
        return Mix(
            Mix(state.V.Low, state.W.Low, multiplier) + Fold(state.Y) * K0 + state.Z,
            Mix(state.V.High, state.W.High, multiplier) + state.X,
            multiplier
        );
    }

    private struct State
    {
        public ulong X;
        public ulong Y;
        public ulong Z;
        public (ulong Low, ulong High) V;
        public (ulong Low, ulong High) W;

        public void Add(ReadOnlySpan<byte> block, ulong multiplier, ulong weight)
        {
            X = Rotate(X + Y + V.Low + Word(block[8..]), 37) * multiplier ^ W.High * weight;
            Y = Rotate(Y + V.High + Word(block[48..]), 42) * multiplier + V.Low * weight + Word(block[40..]);
            Z = Rotate(Z + W.Low, 33) * multiplier;
            V = Half(block, V.High * multiplier, X + W.Low);
            W = Half(block[32..], Z + W.High, Y + Word(block[16..]));
            (X, Z) = (Z, X);
        }

        private static (ulong Low, ulong High) Half(ReadOnlySpan<byte> words, ulong a, ulong b)
        {
            a += Word(words);
            var last = Word(words[24..]);
            var sum = a + Word(words[8..]) + Word(words[16..]);
            return (sum + last, Rotate(b + a + last, 21) + Rotate(sum, 44) + a);
        }
    }

    private static ulong Multiplier(ReadOnlySpan<byte> key) => K2 + (ulong)key.Length * 2;

    private static ulong Mix(ulong a, ulong b, ulong multiplier) =>
        Fold((b ^ Fold((a ^ b) * multiplier)) * multiplier) * multiplier;

    private static ulong Fold(ulong value) => value ^ value >> 47;

    private static ulong Rotate(ulong value, int bits) => BitOperations.RotateRight(value, bits);

    private static ulong Word(ReadOnlySpan<byte> bytes) => BinaryPrimitives.ReadUInt64LittleEndian(bytes);

    private static uint Word32(ReadOnlySpan<byte> bytes) => BinaryPrimitives.ReadUInt32LittleEndian(bytes);
}
