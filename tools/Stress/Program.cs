using TiKvActors.Host.Commands;
using TiKvActors.Stress.Commands;

return await Tkv.RunOnConsoleAsync(StressCommands.Root(), args);
