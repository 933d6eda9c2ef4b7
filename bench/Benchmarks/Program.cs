using TiKvActors.Benchmarks;
using TiKvActors.Host.Commands;

return await Tkv.RunOnConsoleAsync(MeasureCommands.Root(), args);
