using Microsoft.AspNetCore.Http;

namespace TiKvActors.Node.Management;

/// <summary>What the users of a <see cref="ManagementHandler"/> may do.</summary>
internal sealed record ManagementRights(bool AllowsChanges, bool ReadsData, bool WritesData)
{
    /// <summary>Returns whether the sender may see values and make changes, as far as those are allowed.</summary>
    public required Func<HttpContext, bool> IsAdmin { get; init; }

    /// <summary>Returns the name under which the cluster's grants apply to the sender; null if they don't.</summary>
    public required Func<HttpContext, string?> UserOf { get; init; }

    /// <summary>The option and value that allow changes, for error messages.</summary>
    public required string ChangesOption { get; init; }

    /// <summary>The option that allows access to values, for error messages.</summary>
    public required string DataOption { get; init; }
}
