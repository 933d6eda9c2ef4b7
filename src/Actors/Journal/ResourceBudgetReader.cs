using Akka.Configuration;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Journal;

/// <summary>Reads a node's <see cref="ResourceBudget"/> from the configuration of its actor system.</summary>
public static class ResourceBudgetReader
{
    private const long MinMemoryBytes = 128 << 20;

    extension(ResourceBudget)
    {
        /// <summary>
        /// Returns the part of this process's resources that <c>tikv.resources</c> gives to the node.
        /// </summary>
        /// <param name="config">
        /// The configuration of an actor system; missing settings come from reference.conf.
        /// </param>
        /// <exception cref="ArgumentException">
        /// A value is out of range; the message names the setting and the value.
        /// </exception>
        public static ResourceBudget From(Config config)
        {
            var resources = config.WithFallback(StorageHocon.Reference()).GetConfig("tikv.resources");
            var share = resources.ReadDouble("share");
            if (share is not (> 0 and <= 1))
                throw Invalid(resources, "share", "above 0 and at most 1");
            long? memory = null;
            if (!resources.IsAuto("memory"))
            {
                memory = resources.ReadByteSize("memory");
                if (memory is null or < MinMemoryBytes)
                    throw Invalid(resources, "memory", $"auto, or at least {MinMemoryBytes >> 20} MiB");
            }
            return ResourceBudget.Of(ProcessLimits.Read(), share, memory);
        }
    }

    private static ArgumentException Invalid(Config resources, string key, string allowed) =>
        new($"tikv.resources.{key} = {resources.GetString(key)} is not allowed, it must be {allowed}");
}
