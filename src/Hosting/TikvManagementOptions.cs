namespace TiKvActors.Hosting;

/// <summary>What the console may do with the values of keys. It always shows keys.</summary>
public enum TikvDataAccess
{
    /// <summary>It shows no values.</summary>
    Off,

    /// <summary>It shows values.</summary>
    Read,

    /// <summary>It also writes and deletes keys.</summary>
    Write,
}

/// <summary>The options of <see cref="TikvEndpoints.MapTikvManagement"/>. Later changes have no effect.</summary>
public sealed record TikvManagementOptions
{
    /// <summary>Whether users may change the cluster, for example move leaders or remove stores.</summary>
    public bool AllowChanges { get; set; }

    /// <summary>What users may do with values.</summary>
    public TikvDataAccess Data { get; set; } = TikvDataAccess.Read;

    /// <summary>
    /// The name of a further authorization policy, without which a user sees no values and changes nothing. Null: all
    /// who may see the console may do what the other options allow.
    /// </summary>
    public string? AdminPolicy { get; set; }

    /// <summary>
    /// Whether the endpoints <c>alive</c> and <c>ready</c> need no login, for Kubernetes and load balancers. They then
    /// return only an HTTP status.
    /// </summary>
    public bool AllowAnonymousProbes { get; set; }
}
