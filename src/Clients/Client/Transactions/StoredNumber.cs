using System.Globalization;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Transactions;

/// <summary>Reads and writes the values of sequences and counters. They are decimal digits, as in JSON.</summary>
internal static class StoredNumber
{
    /// <param name="value">Null if the key is absent, which counts as 0.</param>
    /// <exception cref="InvalidRequestException">The value is not a number.</exception>
    public static long Parse(ReadOnlySpan<byte> key, byte[]? value)
    {
        if (value is null)
            return 0;
        if (long.TryParse(value, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var number))
            return number;
        throw new InvalidRequestException(
            $"key {KeyText.Brief(key)} has a value that is not a number: a sequence or counter needs a key of its own"
        );
    }

    /// <returns>The number before the addition.</returns>
    /// <exception cref="OverflowException">The sum is not a 64-bit number.</exception>
    public static async Task<long> AddAsync(
        ITransaction transaction,
        TikvBytes key,
        long amount,
        CancellationToken cancellation
    )
    {
        var value = await transaction.LockAsync(key, wait: null, cancellation).ConfigureAwait(false);
        var before = Parse(key.Span, value);
        var sum = checked(before + amount).ToString(CultureInfo.InvariantCulture);
        await transaction.PutAsync(key, sum, cancellation).ConfigureAwait(false);
        return before;
    }
}
