using System.IO.Compression;
using Grpc.Core;
using Grpc.Net.Compression;
using TiKvActors.Node.Grpc.Services;

namespace TiKvActors.Node.Grpc;

/// <summary>
/// gzip that refuses a message as soon as its inflated part exceeds a limit. The gRPC package limits only the
/// compressed length.
/// </summary>
internal sealed class BoundedGzip(int maxBytes) : ICompressionProvider
{
    private readonly GzipCompressionProvider _gzip = new(CompressionLevel.Fastest);

    public string EncodingName => _gzip.EncodingName;

    public Stream CreateCompressionStream(Stream stream, CompressionLevel? compressionLevel) =>
        _gzip.CreateCompressionStream(stream, compressionLevel);

    public Stream CreateDecompressionStream(Stream stream) =>
        new Inflated(_gzip.CreateDecompressionStream(stream), maxBytes);

    private sealed class Inflated(Stream inner, int maxBytes) : Stream
    {
        private long _read;

        public override bool CanRead => true;

        public override bool CanSeek => false;

        public override bool CanWrite => false;

        public override long Length => throw new NotSupportedException();

        public override long Position
        {
            get => _read;
            set => throw new NotSupportedException();
        }

        public override int Read(byte[] buffer, int offset, int count) => Read(buffer.AsSpan(offset, count));

        /// <exception cref="RpcException">The message is too long, or isn't valid gzip.</exception>
        public override int Read(Span<byte> buffer)
        {
            try
            {
                var read = inner.Read(buffer);
                _read += read;
                return _read <= maxBytes
                    ? read
                    : throw RpcErrors.Of(
                        StatusCode.ResourceExhausted,
                        $"received message larger than {maxBytes} bytes after decompression"
                    );
            }
            catch (InvalidDataException e)
            {
                throw RpcErrors.Of(StatusCode.Internal, $"a compressed message cannot be decompressed: {e.Message}");
            }
        }

        public override void Flush() { }

        public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

        public override void SetLength(long value) => throw new NotSupportedException();

        public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

        protected override void Dispose(bool disposing)
        {
            if (disposing)
                inner.Dispose();
            base.Dispose(disposing);
        }
    }
}
