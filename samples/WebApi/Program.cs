// An order service, which also prints its traces. With ./tkv playground running:
//     dotnet run --project samples/WebApi
//     curl localhost:5000/customers/ada/orders --json '{"reference": "cart-1", "item": "pears"}'
//     curl localhost:5000/customers/ada/orders
//     curl -X PUT localhost:5000/deliveries/2030-01-31/1
//     ./tkv txn scan --tuples
// An order for a "piano" can't be packed, and appears at /set-aside after three attempts. The tests need no playground:
//     dotnet test samples/WebApi.Tests

using OpenTelemetry.Trace;
using TiKvActors.Client;

const int DeliveriesPerDay = 2;

var builder = WebApplication.CreateBuilder(args);
var endpoints = builder.Configuration.GetConnectionString("Tikv") ?? "127.0.0.1:2379";
builder.Services.AddTikvClient($"{endpoints},isolation=serializable");
builder.Services.AddHostedService<Packer>();
builder.Services.ConfigureHttpJsonOptions(json =>
{
    json.SerializerOptions.RespectNullableAnnotations = true;
    json.SerializerOptions.RespectRequiredConstructorParameters = true;
});
builder.Services.AddProblemDetails();
builder
    .Services.AddOpenTelemetry()
    .WithTracing(traces => traces.AddSource("Microsoft.AspNetCore", TikvClient.TelemetryName).AddConsoleExporter());

var app = builder.Build();
app.UseExceptionHandler(
    new ExceptionHandlerOptions
    {
        // A key that is too long, or a continuation token that was made up, is the caller's mistake.
        StatusCodeSelector = error => error is InvalidRequestException or BadHttpRequestException ? 400 : 500,
    }
);
var transactions = app.Services.GetRequiredService<ITikvClient>().Transactions;
var orderNumbers = new TikvSequence(transactions, new TupleKey("last-order"));

// Places an order. A unique index makes sure that a repeated request gets the same one.
app.MapPost("/customers/{customer}/orders", async (string customer, NewOrder request) =>
{
    var number = await orderNumbers.NextAsync();
    return await transactions.RunAsync(async transaction =>
    {
        var byReference = new TupleKey("order-by-reference", customer, request.Reference);
        if (await transaction.GetObjectAsync<long?>(byReference) is { } earlier)
            return await transaction.GetObjectAsync<Order>(Order.Key(earlier));

        var order = new Order(number, customer, request.Item);
        await transaction.PutObjectAsync(Order.Key(number), order);
        await transaction.PutObjectAsync(byReference, number);
        await transaction.PutObjectAsync(new TupleKey("order-by-customer", customer, number), number);
        await Packer.EnqueueAsync(transaction, number);
        return order;
    });
});

// Lists a customer's orders, the newest first. The response names the next page.
app.MapGet("/customers/{customer}/orders", async (string customer, string? page, int size = 20) =>
{
    using var snapshot = await transactions.SnapshotAsync();
    var index = KeyRange.Prefix(new TupleKey("order-by-customer", customer));
    var options = new ScanOptions { Limit = Math.Clamp(size, 1, 100), Reverse = true };
    var numbers = await snapshot.ScanObjectPageAsync<long>(index, page, options);
    var orders = await snapshot.BatchGetObjectsAsync<Order>([.. numbers.Items.Select(item => Order.Key(item.Value))]);
    return new { Orders = orders, Next = numbers.ContinuationToken };
});

// Books a delivery. With snapshot isolation, concurrent requests would all find the day free.
app.MapPut("/deliveries/{day}/{number}", (DateOnly day, long number) => transactions.RunAsync(async transaction =>
    {
        if (await transaction.GetObjectAsync<Order>(Order.Key(number)) is not { } order)
            return Results.NotFound();
        if (order.Delivery is { } booked)
            return booked == day ? Results.NoContent() : Results.Conflict("the order has another day");
        var ofDay = new TupleKey("delivery", day);
        if (await transaction.ScanPrefixAsync(ofDay).CountAsync() >= DeliveriesPerDay)
            return Results.Conflict("the day is fully booked");
        await transaction.PutObjectAsync(ofDay.Append(number), number);
        await transaction.PutObjectAsync(Order.Key(number), order with { Delivery = day });
        return Results.NoContent();
    }));

app.MapGet("/packed", () => transactions.GetCounterAsync(Packer.Packed));
app.MapGet("/set-aside", () =>
    transactions
        .ScanPrefixAsync(Packer.SetAside)
        .ToDictionaryAsync(pair => TupleKey.FromBytes(pair.Key).Get<long>(1), pair => pair.ValueString)
);

app.MapHealthChecks("/health");
app.Run();

record NewOrder(string Reference, string Item);

record Order(long Number, string Customer, string Item, bool IsPacked = false, DateOnly? Delivery = null)
{
    public static TupleKey Key(long number) => new("order", number);
}
