using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using TiKvActors.Client.Services;
using TiKvActors.Client.Tables;

namespace TiKvActors.Client;

/// <summary>Adds the deletion of expired records to an application's services.</summary>
public static class TikvExpiryServices
{
    /// <summary>
    /// Deletes a table's expired records from the application's start on, about every ten seconds. Without this, that
    /// begins with its first write of the table. Any number of processes can do so. A record that a reference protects
    /// stays, and is logged.
    /// </summary>
    /// <param name="table">Declares an <see cref="TikvTable{T, TKey}.Expiry(Func{T, DateTimeOffset?})"/>.</param>
    /// <param name="clientName">
    /// The name of a keyed client. Null: the client of <c>AddTikvClient</c> or <c>AddTikvNode</c>.
    /// </param>
    /// <returns><paramref name="services"/>.</returns>
    /// <exception cref="ArgumentException">The table declares no expiry.</exception>
    public static IServiceCollection AddTikvExpiry<T, TKey>(
        this IServiceCollection services,
        TikvTable<T, TKey> table,
        string? clientName = null
    )
        where T : class
        where TKey : notnull
    {
        ArgumentNullException.ThrowIfNull(table);
        if (!table.Schema.HasExpiry)
            throw new ArgumentException($"table {table.Name} has no expiry: call its Expiry first", nameof(table));
        return BackgroundLoops.Add(services, provider => new ExpirySweeper(
            provider.GetTikvClient(clientName).Transactions,
            table.Schema,
            provider.GetRequiredService<ILoggerFactory>().CreateLogger(ExpirySweeper.LogCategory)
        ));
    }
}
