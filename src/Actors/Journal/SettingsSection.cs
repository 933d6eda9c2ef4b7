using Akka.Configuration;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Actors.Journal;

/// <summary>
/// Reads the settings below a path. A value that is malformed or out of range causes a
/// <see cref="ConfigurationException"/> with the setting's full name.
/// </summary>
internal sealed class SettingsSection(Config root, string path)
{
    private readonly Config _config = root.GetConfig(path) ?? Config.Empty;

    public SettingsSection Section(string key) => new(root, $"{path}.{key}");

    /// <summary>Returns whether the node has to derive the value from the resources that it has.</summary>
    public bool IsAuto(string key) => Text(key) == "auto";

    public string Text(string key) => _config.GetString(key);

    public IList<string> List(string key) => _config.GetStringList(key);

    public bool Switch(string key) => Read(key, "on or off", () => _config.GetBoolean(key));

    public double Number(string key) => Read(key, "a number", () => _config.GetDouble(key));

    public int WholeNumber(string key) => Read(key, "a whole number", () => _config.GetInt(key));

    public int Count(string key, int min = 1) =>
        WholeNumber(key) >= min ? WholeNumber(key) : throw Invalid(key, min == 1 ? "positive" : $"at least {min}");

    /// <summary>
    /// Reads a count for which <c>auto</c> means one per given number of cores, but at least a minimum.
    /// </summary>
    public int CountByCores(string key, int coresForEach, int min) =>
        IsAuto(key) ? Math.Max(min, Environment.ProcessorCount / coresForEach) : Count(key);

    public TimeSpan Time(string key) => Read(key, "a duration, such as 10s", () => _config.GetTimeSpan(key));

    public TimeSpan PositiveTime(string key) => Time(key) > TimeSpan.Zero ? Time(key) : throw Invalid(key, "positive");

    public TimeSpan TimeOrZero(string key) =>
        Time(key) >= TimeSpan.Zero ? Time(key) : throw Invalid(key, "positive, or 0");

    /// <param name="auto">The size that <c>auto</c> represents; null if the setting must have a size.</param>
    public long Size(string key, long min = 1, long? auto = null)
    {
        if (auto is not null && IsAuto(key))
            return auto.Value;
        var bytes = Read(key, "a size, such as 16 MiB", () => _config.GetByteSize(key));
        return bytes >= min ? bytes.Value : throw Invalid(key, $"at least {Sizes.Text(min)}");
    }

    public int Size32(string key, int min = 1)
    {
        var bytes = Size(key, min);
        return bytes <= int.MaxValue ? (int)bytes : throw Invalid(key, "below 2 GiB");
    }

    /// <param name="value">The part of the value that is wrong; null for all of it.</param>
    public ConfigurationException Invalid(string key, string allowed, string? value = null) =>
        new($"{path}.{key} = {value ?? Text(key)} is not allowed, it must be {allowed}");

    private T Read<T>(string key, string allowed, Func<T> read)
    {
        try
        {
            return read();
        }
        catch (Exception e) when (e is not ConfigurationException)
        {
            // Akka's getters throw several kinds of exceptions, and none names the setting.
            throw Invalid(key, allowed);
        }
    }
}
