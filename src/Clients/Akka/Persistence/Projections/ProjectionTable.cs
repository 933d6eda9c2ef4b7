using System.Text.Json;
using System.Text.Json.Serialization;
using TiKvActors.Client;

namespace TiKvActors.Persistence.Projections;

internal sealed record StoredProjection(string Name, ProjectionState State);

/// <summary>The keys and the encoding of the states of a keyspace's projections.</summary>
internal static class ProjectionTable
{
    private static readonly TupleKey _prefix = new("projection");

    public static TupleKey KeyOf(string name) => _prefix.Append(name);

    /// <summary>Returns the name of the election that chooses a projection's instance.</summary>
    public static string ElectionOf(string name) => $"projection:{name}";

    /// <summary>Returns the keyspace's projections, without the names that were given up.</summary>
    public static ValueTask<List<StoredProjection>> ListAsync(IKeyReader reader, CancellationToken cancellation) =>
        reader
            .ScanPrefixAsync(_prefix, options: null, cancellation)
            .Where(pair => pair.Value.AsSpan().StartsWith("{\"rebuild\":"u8))
            .Select(pair => new StoredProjection(TupleKey.FromBytes(pair.Key).Get<string>(1), Parse(pair.Value)))
            .ToListAsync(cancellation);

    public static async Task<ProjectionState> ReadAsync(
        IKeyReader reader,
        string name,
        CancellationToken cancellation
    ) =>
        await reader.GetAsync(KeyOf(name), cancellation).ConfigureAwait(false) is { } value
            ? Parse(value)
            : new ProjectionState();

    /// <summary>A name that was given up has only its successor, which no release can mistake for an offset.</summary>
    public static Task PutAsync(
        ITransaction transaction,
        string name,
        ProjectionState state,
        CancellationToken cancellation
    )
    {
        var value = state.RenamedTo is { } successor
            ? JsonSerializer.SerializeToUtf8Bytes(successor, ProjectionJson.Default.String)
            : JsonSerializer.SerializeToUtf8Bytes(state, ProjectionJson.Default.ProjectionState);
        return transaction.PutAsync(KeyOf(name), value, cancellation);
    }

    private static ProjectionState Parse(byte[] value)
    {
        if (value is not [(byte)'"', ..])
            return JsonSerializer.Deserialize(value, ProjectionJson.Default.ProjectionState)!;
        var successor = JsonSerializer.Deserialize(value, ProjectionJson.Default.String);
        var error =
            $"the projection was renamed to {successor}: use that name, or make it the PreviousName of this one";
        return new ProjectionState(Error: error) { RenamedTo = successor };
    }
}

[JsonSourceGenerationOptions(JsonSerializerDefaults.Web)]
[JsonSerializable(typeof(ProjectionState))]
internal sealed partial class ProjectionJson : JsonSerializerContext;
