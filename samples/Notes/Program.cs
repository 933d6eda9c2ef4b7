// A web application that is its own database, on one instance or several: see docs/coding/instances.md.
//     dotnet run --project samples/Notes -- --urls http://127.0.0.1:5001 --Passwords:admin=secret
//     curl -X PUT -d pears http://127.0.0.1:5001/notes/shopping
// The user admin finds the console at http://127.0.0.1:5001/tikv. To run the tests:
//     dotnet test samples/Notes.Tests

using System.Security.Claims;
using Microsoft.AspNetCore.Authentication;
using TiKvActors.Client;
using TiKvActors.Hosting;

var builder = WebApplication.CreateBuilder(args);
builder.Logging.AddFilter("Microsoft.AspNetCore", LogLevel.Warning);
builder.Configuration["Tikv:DataDirectory"] ??= "data/notes";
builder.Services.AddTikvNode(builder.Configuration.GetSection("Tikv"));

// With a shared key ring, each instance accepts the login cookies of the others.
builder.Services.AddDataProtection().PersistKeysToTikv();
builder
    .Services.AddAuthentication()
    .AddCookie(cookies =>
    {
        cookies.LoginPath = "/login";
        cookies.AccessDeniedPath = "/denied";
    });
builder.Services.AddAuthorizationBuilder().AddPolicy("operators", policy => policy.RequireUserName("admin"));

var app = builder.Build();
app.MapTikvManagement("/tikv", options =>
    {
        options.AllowChanges = true;
        options.AllowAnonymousProbes = true;
    })
    .RequireAuthorization("operators");

app.MapGet("/notes/{name}", async (string name, ITikvClient tikv) =>
    await tikv.Raw.GetStringAsync($"notes/{name}") is { } text ? Results.Text(text) : Results.NotFound()
);
app.MapPut("/notes/{name}", async (string name, Stream body, ITikvClient tikv) =>
{
    using var text = new StreamReader(body);
    await tikv.Raw.PutAsync($"notes/{name}", await text.ReadToEndAsync());
});

// Stands in for the login that a real application has.
app.MapGet("/login", () => Results.Content(
        """
        <form method="post">
          <label>User <input name="user"></label>
          <label>Password <input name="password" type="password"></label>
          <button>Log in</button>
        </form>
        """,
        "text/html"
    ));
app.MapPost("/login", async (HttpContext http, IConfiguration configuration) =>
{
    var form = await http.Request.ReadFormAsync();
    var user = $"{form["user"]}";
    if (configuration[$"Passwords:{user}"] is not { } password || password != form["password"])
        return Results.Text("The user or the password is wrong.", statusCode: StatusCodes.Status401Unauthorized);
    await http.SignInAsync(new ClaimsPrincipal(new ClaimsIdentity([new Claim(ClaimTypes.Name, user)], "password")));
    return Results.Redirect("/tikv");
});
app.MapGet("/denied", () => Results.Text("Only operators may see this.", statusCode: StatusCodes.Status403Forbidden));

try
{
    await app.RunAsync();
}
catch (OperationCanceledException)
{
    // The application was stopped while its node was still looking for the cluster.
}
