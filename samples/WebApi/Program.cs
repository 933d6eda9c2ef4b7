// A web API that stores notes and prints its traces. With ./tkv playground running:
//     dotnet run --project samples/WebApi
//     curl -X PUT localhost:5000/notes/1 --json '{"text": "Buy pears"}'
//     curl localhost:5000/notes

using OpenTelemetry.Trace;
using TiKvActors.Client;

var builder = WebApplication.CreateBuilder(args);
builder.Services.AddTikvClient(builder.Configuration.GetConnectionString("Tikv") ?? "127.0.0.1:2379");
builder
    .Services.AddOpenTelemetry()
    .WithTracing(traces => traces.AddSource("Microsoft.AspNetCore", TikvClient.TelemetryName).AddConsoleExporter());

var app = builder.Build();
app.MapPut("/notes/{id}", (string id, Note note, ITikvClient tikv) => tikv.Raw.PutObjectAsync($"note:{id}", note));
app.MapGet("/notes", (ITikvClient tikv) => tikv.Raw.ScanObjectsAsync<Note>("note:").Select(pair => pair.Value));
app.MapHealthChecks("/health");
app.Run();

record Note(string Text);
