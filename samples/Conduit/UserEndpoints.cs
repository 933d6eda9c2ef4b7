using System.Security.Cryptography;
using Microsoft.AspNetCore.Identity;
using TiKvActors.Client;
using static ApiException;

record UserRequest(UserFields? User);

record UserFields(string? Username, string? Email, string? Password, string? Bio, string? Image);

/// <summary>Accounts and profiles. The unique indexes refuse a name or an email address that is taken.</summary>
class UserEndpoints(ITransactionClient transactions, Tokens tokens)
{
    /// <summary>Salted PBKDF2, as in ASP.NET Core Identity. It ignores its argument for the user.</summary>
    private static readonly PasswordHasher<string> _hasher = new();

    public void Map(RouteGroupBuilder open, RouteGroupBuilder secured)
    {
        open.MapPost("/users", RegisterAsync);
        open.MapPost("/users/login", LogInAsync);
        open.MapPost("/confirmations/{code}", ConfirmAsync);
        secured.MapGet("/user", async (Viewer viewer) => View(await AccountOfAsync(transactions, viewer)));
        secured.MapPut("/user", UpdateAsync);
        open.MapGet("/profiles/{name}", (Viewer viewer, string name) => ProfileAsync(viewer, name, follow: null));
        secured.MapPost("/profiles/{name}/follow", (Viewer viewer, string name) => ProfileAsync(viewer, name, true));
        secured.MapDelete("/profiles/{name}/follow", (Viewer viewer, string name) => ProfileAsync(viewer, name, false));
    }

    private static string Hash(string? password) => _hasher.HashPassword("", Required("password", password));

    private static async Task<User> AccountOfAsync(ITransactionalReader reader, Viewer viewer) =>
        await Db.Users.GetAsync(reader, viewer.Id) ?? throw NotFound("user");

    private async Task<IResult> RegisterAsync(UserRequest request)
    {
        var name = Required("username", request.User?.Username);
        var email = Required("email", request.User?.Email);
        var user = new User(Guid.NewGuid(), name, email, Hash(request.User?.Password));
        var code = RandomNumberGenerator.GetHexString(32);
        // The mail is sent if and only if the user exists.
        await transactions.RunAsync(async transaction =>
        {
            await Db.Users.InsertAsync(transaction, user);
            await Db.Confirmations.InsertAsync(transaction, new(code, user.Id, email, DateTime.UtcNow.AddDays(1)));
            await Db.Outbox.EnqueueAsync(transaction, new WelcomeMail(email, code));
        });
        return Results.Created("/api/user", View(user));
    }

    private Task<IResult> ConfirmAsync(string code) =>
        transactions.RunAsync(async transaction =>
        {
            var confirmation = await Db.Confirmations.GetAsync(transaction, code) ?? throw NotFound("confirmation");
            var user = await Db.Users.GetAsync(transaction, confirmation.User) ?? throw NotFound("user");
            await Db.Users.PutAsync(transaction, user with { ConfirmedEmail = confirmation.Email });
            await Db.Confirmations.DeleteAsync(transaction, code);
            return Results.NoContent();
        });

    private async Task<object> LogInAsync(UserRequest request)
    {
        var email = Required("email", request.User?.Email);
        var password = Required("password", request.User?.Password);
        var user = await Db.UserByEmail.GetAsync(transactions, email.ToLowerInvariant());
        if (
            user is null
            || _hasher.VerifyHashedPassword("", user.PasswordHash, password) == PasswordVerificationResult.Failed
        )
            throw new ApiException(StatusCodes.Status401Unauthorized, "credentials", "invalid");
        return View(user);
    }

    private Task<object> UpdateAsync(Viewer viewer, UserRequest request)
    {
        var changes = request.User ?? throw Invalid("user", "is missing");
        var hash = changes.Password is null ? null : Hash(changes.Password);
        return transactions.RunAsync(async transaction =>
        {
            var old = await AccountOfAsync(transaction, viewer);
            var user = old with
            {
                Username = Required("username", changes.Username ?? old.Username),
                Email = Required("email", changes.Email ?? old.Email),
                PasswordHash = hash ?? old.PasswordHash,
                Bio = changes.Bio ?? old.Bio,
                Image = changes.Image ?? old.Image,
            };
            await Db.Users.PutAsync(transaction, user);
            return View(user);
        });
    }

    /// <param name="follow">Whether the viewer follows the user from now on; null changes nothing.</param>
    private Task<object> ProfileAsync(Viewer viewer, string name, bool? follow) =>
        transactions.RunAsync<object>(async transaction =>
        {
            var user = await Db.UserByName.GetAsync(transaction, name) ?? throw NotFound("profile");
            if (follow == true)
                await Db.Follows.PutAsync(transaction, new Follow(viewer.Id, user.Id));
            if (follow == false)
                await Db.Follows.DeleteAsync(transaction, (viewer.Id, user.Id));
            return new { profile = await viewer.ViewProfileAsync(transaction, user.Id) };
        });

    private object View(User user) =>
        new
        {
            user = new
            {
                user.Email,
                token = tokens.Issue(user),
                user.Username,
                user.Bio,
                user.Image,
            },
        };
}
