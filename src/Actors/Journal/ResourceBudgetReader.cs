using Akka.Configuration;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Journal;

/// <summary>Reads a node's <see cref="ResourceBudget"/> from the configuration of its actor system.</summary>
internal static class ResourceBudgetReader
{
    private const long MinMemoryBytes = 128 << 20;

    extension(ResourceBudget)
    {
        /// <summary>
        /// Returns the part of this process's resources that <c>tikv.resources</c> gives to the node.
        /// </summary>
        /// <exception cref="ConfigurationException">
        /// A value is out of range; the message names the setting and the value.
        /// </exception>
        public static ResourceBudget From(Config config)
        {
            var resources = new SettingsSection(config.WithFallback(StorageHocon.Reference()), "tikv.resources");
            var share = resources.Number("share");
            if (share is not (> 0 and <= 1))
                throw resources.Invalid("share", "above 0 and at most 1");
            long? memory = resources.IsAuto("memory") ? null : resources.Size("memory", MinMemoryBytes);
            return ResourceBudget.Of(ProcessLimits.Read(), share, memory);
        }
    }
}
