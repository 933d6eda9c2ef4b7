using System.Text.Json;
using static TiKvActors.Node.Http.Pd.EndpointErrors;

namespace TiKvActors.Node.Http.Pd;

/// <summary>
/// The body of a request, or a value in it. Remembers which values the endpoint has read. A value of the wrong type
/// ends the request with status 400.
/// </summary>
internal sealed class JsonInput
{
    private const string BodyName = "the body";

    private readonly JsonElement _value;
    private readonly string _text;
    private readonly List<JsonInput> _children;
    private bool _isRead;

    private JsonInput(string name, JsonElement value)
    {
        Name = name;
        _value = value;
        _text = value.ValueKind == JsonValueKind.String ? value.GetString()! : "";
        _children = value.ValueKind switch
        {
            JsonValueKind.Object => [.. value.EnumerateObject().Select(p => new JsonInput(p.Name, p.Value))],
            JsonValueKind.Array =>
            [
                .. value.EnumerateArray().Select(item => new JsonInput($"an item of {name}", item)),
            ],
            _ => [],
        };
    }

    /// <summary>The name of the field, or a description of the value's place.</summary>
    public string Name { get; }

    public JsonValueKind Kind => _value.ValueKind;

    public bool IsMissing => Kind is JsonValueKind.Undefined or JsonValueKind.Null;

    /// <summary>Returns a field of an object; a missing value if there is no such field.</summary>
    public JsonInput this[string name] =>
        (Kind == JsonValueKind.Object ? _children.Find(c => c.Name == name)?.Read() : null)
        ?? new JsonInput(name, default);

    /// <param name="json">UTF-8. Empty if the request has no body.</param>
    public static JsonInput Parse(ReadOnlyMemory<byte> json)
    {
        if (json.IsEmpty)
            return new JsonInput(BodyName, default);
        try
        {
            using var document = JsonDocument.Parse(json, new JsonDocumentOptions { AllowDuplicateProperties = false });
            return new JsonInput(BodyName, document.RootElement.Clone());
        }
        // The second exception is that for a string that is not Unicode.
        catch (Exception e) when (e is JsonException or InvalidOperationException)
        {
            throw Invalid($"the body is not valid JSON: {e.Message}");
        }
    }

    /// <summary>Marks this value as read, but not the values in it.</summary>
    public JsonInput Read()
    {
        _isRead = true;
        return this;
    }

    /// <summary>Returns the names of the values that the endpoint has not read.</summary>
    public IEnumerable<string> Unread()
    {
        if (IsMissing)
            return [];
        if (_isRead)
            return _children.SelectMany(c => c.Unread());
        return [Name];
    }

    /// <summary>Marks fields as read that have no meaning in this request, together with the values in them.</summary>
    public void Skip(params string[] names)
    {
        foreach (var name in names)
            this[name].ReadAll();
    }

    /// <summary>
    /// Accepts fields that are not supported while they are false, 0 or empty. Go's tools send such fields unasked.
    /// </summary>
    public void AcceptUnset(params string[] names)
    {
        foreach (
            var field in _children.Where(c =>
                names.Contains(c.Name) && c._value.ToString() is "" or "False" or "0" or "[]" or "{}"
            )
        )
            field.Read();
    }

    /// <summary>Returns an optional string; empty if it is missing.</summary>
    public string Text() =>
        Kind == JsonValueKind.String || IsMissing ? _text : throw Invalid($"{Name} must be a string");

    /// <summary>Returns an optional whole number; 0 if it is missing.</summary>
    public int Integer()
    {
        if (IsMissing)
            return 0;
        if (Kind == JsonValueKind.Number && _value.TryGetInt32(out var number))
            return number;
        throw Invalid($"{Name} must be a whole number");
    }

    /// <summary>Returns an optional switch; false if it is missing.</summary>
    public bool Flag() =>
        IsMissing || Kind is JsonValueKind.True or JsonValueKind.False
            ? Kind == JsonValueKind.True
            : throw Invalid($"{Name} must be true or false");

    /// <summary>Returns a required whole number.</summary>
    public ulong Number() =>
        Kind == JsonValueKind.Number && _value.TryGetUInt64(out var number)
            ? number
            : throw Invalid($"{Name} must be a whole number, at least 0");

    /// <summary>Returns a required number that is not negative, as settings are written.</summary>
    public string Amount() =>
        Kind == JsonValueKind.Number && _value.TryGetDouble(out var number) && number >= 0
            ? _value.GetRawText()
            : throw Invalid($"{Name} must be a number, at least 0");

    /// <summary>Returns a required value, as settings are written.</summary>
    public string Setting() =>
        Kind switch
        {
            JsonValueKind.String => _text,
            JsonValueKind.Number or JsonValueKind.True or JsonValueKind.False => _value.GetRawText(),
            _ => throw Invalid($"{Name} must be a string, a number, true or false"),
        };

    /// <summary>Returns an optional list; empty if it is missing.</summary>
    public List<JsonInput> Items() =>
        Kind == JsonValueKind.Array || IsMissing
            ? _children.ConvertAll(c => c.Read())
            : throw Invalid($"{Name} must be a list");

    /// <summary>Returns the fields of a required object, at least one.</summary>
    public List<JsonInput> Fields() =>
        Kind == JsonValueKind.Object && _children.Count > 0
            ? _children.ConvertAll(c => c.Read())
            : throw Invalid("expected a JSON object with at least one property");

    /// <summary>Marks this value as read, together with the values in it.</summary>
    public void ReadAll() => Read()._children.ForEach(c => c.ReadAll());
}
