using System.Buffers;
using System.Numerics;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Coprocessor.Types;

/// <summary>Writes what <see cref="ByteReader"/> reads.</summary>
internal static class ByteWriter
{
    extension(ArrayBufferWriter<byte> output)
    {
        public void WriteByte(byte value) => output.WriteLittleEndian(value);

        public void WriteLittleEndian<T>(T value)
            where T : IBinaryInteger<T>
        {
            value.TryWriteLittleEndian(output.GetSpan(sizeof(long)), out var written);
            output.Advance(written);
        }

        /// <summary>Writes the lowest bytes of a number.</summary>
        public void WriteBigEndian(long value, int bytes = sizeof(long))
        {
            for (var i = bytes - 1; i >= 0; i--)
                output.WriteByte((byte)(value >> 8 * i));
        }

        public void WriteZeros(int count)
        {
            output.GetSpan(count)[..count].Clear();
            output.Advance(count);
        }

        public void WriteVarint(long value) =>
            output.Advance(Varint.Write(output.GetSpan(Varint.MaxBytes), (ulong)value));

        public void WriteZigZag(long value) => output.WriteVarint(value << 1 ^ value >> 63);
    }
}
