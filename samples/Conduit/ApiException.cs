using TiKvActors.Client;

/// <summary>Ends a request with an error in the specification's format, and rolls its transaction back.</summary>
class ApiException(int status, string field, string message) : Exception(message)
{
    public static ApiException NotFound(string what) => new(StatusCodes.Status404NotFound, what, "not found");

    public static ApiException Forbidden(string what) => new(StatusCodes.Status403Forbidden, what, "is not yours");

    public static ApiException Invalid(string field, string message) =>
        new(StatusCodes.Status422UnprocessableEntity, field, message);

    public static string Required(string field, string? value) =>
        string.IsNullOrWhiteSpace(value) ? throw Invalid(field, "can't be blank") : value;

    public static async ValueTask<object?> FilterAsync(
        EndpointFilterInvocationContext call,
        EndpointFilterDelegate next
    )
    {
        try
        {
            return await next(call);
        }
        catch (ApiException e)
        {
            return e.ToResult();
        }
        catch (DuplicateValueException e) when (e.Index is not null)
        {
            return Invalid(e.Index, "has already been taken").ToResult();
        }
        catch (InvalidRequestException e)
        {
            // A name, a tag or a text is too long.
            return Invalid("body", e.Message).ToResult();
        }
    }

    private IResult ToResult() =>
        Results.Json(new { errors = new Dictionary<string, string[]> { [field] = [Message] } }, statusCode: status);
}
