using System.Buffers;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;

namespace TiKvActors.Node.Web;

/// <summary>Distinguishes HTTP/2 from HTTP/1.1 by the first bytes that a client sends.</summary>
internal static class Http2Preface
{
    private static readonly TimeSpan _firstBytesTimeout = TimeSpan.FromSeconds(30);
    private static readonly byte[] _preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"u8.ToArray();

    /// <summary>Returns whether a connection begins with the preface. Consumes nothing.</summary>
    /// <returns>Null if the connection has ended, or stayed silent for too long.</returns>
    public static async Task<bool?> BeginsAsync(ConnectionContext connection)
    {
        var stopping = connection.Features.Get<IConnectionLifetimeNotificationFeature>()?.ConnectionClosedRequested
            ?? default;
        using var end = CancellationTokenSource.CreateLinkedTokenSource(connection.ConnectionClosed, stopping);
        end.CancelAfter(_firstBytesTimeout);
        var input = connection.Transport.Input;
        try
        {
            long examined = 0;
            while (true)
            {
                var result = await input.ReadAsync(end.Token);
                var begin = result.Buffer.Slice(0, Math.Min(result.Buffer.Length, _preface.Length));
                var isHttp2 = begin.Length == 0 ? null : Compare(begin);
                // Once the protocol is known, mark the new bytes as not examined, so that the next reader gets them
                // immediately.
                var upTo = isHttp2 is null ? result.Buffer.End : result.Buffer.GetPosition(examined);
                examined = result.Buffer.Length;
                input.AdvanceTo(result.Buffer.Start, upTo);
                if (isHttp2 is not null || result.IsCompleted)
                    return isHttp2;
            }
        }
        catch (Exception e) when (e is OperationCanceledException or IOException)
        {
            return null;
        }
    }

    /// <returns>Null if more bytes are needed.</returns>
    private static bool? Compare(ReadOnlySequence<byte> begin)
    {
        if (!begin.ToArray().AsSpan().SequenceEqual(_preface.AsSpan(0, (int)begin.Length)))
            return false;
        return begin.Length == _preface.Length ? true : null;
    }
}
