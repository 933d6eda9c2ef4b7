using Akka.Configuration;

namespace TiKvActors.Actors.Journal;

/// <summary>Reads settings with Akka.NET's getters, but throws errors that name the setting.</summary>
public static class ConfigReads
{
    /// <exception cref="FormatException">The value is not a duration, such as 500ms or 10s.</exception>
    public static TimeSpan ReadTimeSpan(this Config config, string key) =>
        Read(config, key, "a time, such as 10s", c => c.GetTimeSpan(key));

    /// <returns>The size in bytes; null if the value is not a size, such as 16 MiB.</returns>
    /// <exception cref="FormatException">The value is not a number.</exception>
    public static long? ReadByteSize(this Config config, string key) =>
        Read(config, key, "a size, such as 16 MiB", c => c.GetByteSize(key));

    /// <summary>
    /// Returns whether a setting says <c>auto</c>: the node derives its value from the resources that it has.
    /// </summary>
    public static bool IsAuto(this Config config, string key) => config.GetString(key) == "auto";

    /// <exception cref="FormatException">The value is not a number.</exception>
    public static double ReadDouble(this Config config, string key) =>
        Read(config, key, "a number", c => c.GetDouble(key));

    /// <exception cref="FormatException">The value is not a whole number.</exception>
    public static int ReadInt(this Config config, string key) =>
        Read(config, key, "a whole number", c => c.GetInt(key));

    /// <exception cref="FormatException">The value is neither on nor off.</exception>
    public static bool ReadBoolean(this Config config, string key) =>
        Read(config, key, "on or off", c => c.GetBoolean(key));

    private static T Read<T>(Config config, string key, string what, Func<Config, T> read)
    {
        try
        {
            return read(config);
        }
        catch (Exception e) when (e is not ConfigurationException)
        {
            throw new FormatException($"{key} = {config.GetString(key)} is not {what}", e);
        }
    }
}
