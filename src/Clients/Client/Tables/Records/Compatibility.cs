using System.Text.Json.Nodes;

namespace TiKvActors.Client.Tables;

/// <summary>
/// Decides what a program may do with a table, by comparing its declaration with a stored definition. Until its
/// migrations are active, it writes the form that older programs read. Immutable. See docs/internals/tables.md.
/// </summary>
internal sealed class Compatibility
{
    /// <summary>
    /// Follows the stored text of a step that has replaced nulls. It shuts out releases that would read those.
    /// </summary>
    private const string ForNullsToo = " for nulls too";

    private readonly TableSchema _table;
    private readonly TableDefinition _definition;
    private readonly ITikvSerializer _serializer;
    private readonly RecordShape? _own;

    /// <summary>The steps of the program's migrations that are not active yet.</summary>
    private readonly List<MigrationStep> _pending = [];

    /// <summary>Those of them that find nothing to change: they are misspelled, or a release was skipped.</summary>
    private readonly List<MigrationStep> _idleSteps = [];

    /// <summary>
    /// The pending steps that add a member which is stored like any other. The active form lacks the other added
    /// members, because a stored copy of a computed value would go stale when an older program changes the record.
    /// </summary>
    private readonly HashSet<MigrationStep> _storedAdditions = [];

    /// <summary>The pending steps that replace nulls which older programs may have stored.</summary>
    private readonly HashSet<MigrationStep> _nullReplacements = [];

    /// <summary>Null unless the class lacks stored members.</summary>
    private readonly UnknownMembers? _unknown;

    /// <summary>Compares the stored shape with the program's in the active form.</summary>
    private readonly ShapeDifference? _difference;

    private readonly OlderProgram? _older;

    public Compatibility(TableSchema table, TableDefinition definition, ITikvSerializer serializer)
    {
        _table = table;
        _definition = definition;
        _serializer = serializer;
        _own = table.ShapeFor(serializer);
        ReadError = definition.Defect ?? CheckKey() ?? (table.Evolves ? CheckMigrations() : null);
        if (ReadError is not null || _own is null)
            return;
        _pending = table.Codec.StepsBetween(definition.Migration, table.Codec.Newest);
        var stored = definition.Shape ?? new RecordShape();
        MigratedShape = stored.Copy();
        ReadError = Migrate(MigratedShape) ?? CheckShape(MigratedShape);
        if (ReadError is not null)
            return;
        var written = _own.Copy();
        PendingError = Revert(written);
        if (PendingError is not null)
            return;

        _difference = new ShapeDifference(stored, written);
        _older = new OlderProgram(stored, written);
        NewMembers = _difference.Added;
        var missing = _difference.Missing.FindAll(path =>
            !RecordShape.IsEnumValue(path) && !RecordShape.IsDetail(path)
        );
        if (missing.Count > 0)
            _unknown = new UnknownMembers(missing, stored);
        MustWait = definition.NewMembers.Exists(path => written.Overlaps(path) && !RecordShape.IsDetail(path));
    }

    /// <summary>Why the program cannot use the table at all; null if it can.</summary>
    public string? ReadError { get; }

    /// <summary>Why it can neither write nor query indexes until its migrations are active; null if it can.</summary>
    public string? PendingError { get; }

    /// <summary>The stored shape after the program's migrations; null without a JSON serializer.</summary>
    public RecordShape? MigratedShape { get; }

    /// <summary>The members that the program must add to the definition before it writes.</summary>
    public List<string> NewMembers { get; } = [];

    /// <summary>True if other programs may not know yet that they have to keep some of this one's members.</summary>
    public bool MustWait { get; }

    /// <summary>True if the program can write without further steps.</summary>
    public bool IsSettled =>
        ReadError is null && PendingError is null && NewMembers.Count == 0 && !MustWait && _definition.IsWritable;

    /// <summary>True if a put needs the old record, to keep the members that the class lacks.</summary>
    public bool LacksMembers => _unknown is not null;

    public TableDefinition Definition => _definition;

    private bool RemovesMembers => _pending.Exists(step => step.Kind == StepKind.Remove);

    /// <exception cref="TableDefinitionException">The program would misread the records.</exception>
    public void CheckReader()
    {
        if (ReadError is not null)
            throw new TableDefinitionException(ReadError);
    }

    /// <exception cref="TableDefinitionException">The program would compute wrong entries.</exception>
    public void CheckIndexUser()
    {
        CheckReader();
        if (PendingError is not null)
            throw new TableDefinitionException(
                $"until its migration is active, this program can neither write table {_table.Name} nor query its "
                    + $"indexes, because {PendingError}. "
                    + $"Call the {_table.Noun}'s MigrateAsync, which shuts out older programs"
            );
    }

    /// <summary>Returns the stored shape with the <see cref="NewMembers"/>.</summary>
    public RecordShape Extend(ulong timestamp)
    {
        var shape = _definition.Shape?.Copy() ?? new RecordShape();
        shape.CopyFrom(_difference!.Stored, "", "");
        foreach (var path in NewMembers)
        {
            shape.CopyFrom(_difference.Own, path, path);
            if (RecordShape.IsMember(path))
                shape.AddedAt[path] = timestamp;
        }

        return shape;
    }

    /// <summary>Activates the program's migrations in the definition, which must be an editor's.</summary>
    public void Activate()
    {
        var shape = _definition.Shape?.Has("") == true ? MigratedShape! : _own!.Copy();
        // What the functions of the steps return has the shape that the class gives it.
        foreach (var (path, _) in shape.Members.Where(member => member.Value == RecordShape.Opaque).ToList())
            shape.CopyFrom(_own!, path, path);
        foreach (var (number, migration) in _table.Codec.Migrations.Where(own => own.Key > _definition.Migration))
            _definition.Migrations[number] = string.Join(
                ' ',
                migration.Steps.Select(step => _nullReplacements.Contains(step) ? $"{step}{ForNullsToo}" : $"{step}")
            );
        _definition.Migration = _table.Codec.Newest;
        _definition.RequiredMigration = _table.Codec.Newest;
        _definition.Shape = shape;
        _definition.NewMembers.Clear();
    }

    /// <summary>Returns the value to store for a record.</summary>
    /// <param name="row">Its value is JSON of the newest form.</param>
    /// <param name="old">The record that it replaces; null if none.</param>
    /// <exception cref="TableDefinitionException">The write would lose something.</exception>
    public byte[] Encode(Row row, Row? old)
    {
        if (_own is null)
            return row.Value;
        // The migration may have become active since the definition was read.
        var form = Math.Max(_definition.Migration, old is null ? 0 : RecordCodec.Unmark(old.Value).Form);
        if (form == _table.Codec.Newest)
            return RecordCodec.Mark(form, ToForm(row, old, form));
        Exception? failure = null;
        try
        {
            var json = ToForm(row, old, form);
            if (ComesBack(row, json, form))
                return RecordCodec.Mark(form, json);
        }
        catch (Exception e) when (e is not (TableDefinitionException or OutOfMemoryException))
        {
            failure = e;
        }

        var cause = failure is null ? "" : $" ({failure.GetBaseException().Message})";
        throw new TableDefinitionException(
            $"the older form of table {_table.Name} cannot hold record {row.Key}: older programs would misread it, or "
                + $"the migration would not get its values back{cause}. Call the {_table.Noun}'s MigrateAsync first",
            failure
        );
    }

    /// <summary>Returns a record's JSON in a form, with the members of the old record that the class lacks.</summary>
    private byte[] ToForm(Row row, Row? old, int form)
    {
        var json = Downgrade(row.Value, form);
        if (_unknown is null || old is null)
            return json;

        var stored = JsonNode.Parse(_table.Codec.Upgrade(old.Value, form, _serializer));
        var known = JsonNode.Parse(Downgrade(_table.Serialize(old.Record, _serializer), form));
        var next = JsonNode.Parse(json);
        if (_unknown.CarryOver(stored, known, next) is { } path)
            throw new TableDefinitionException(
                $"this program cannot change {path} in record {row.Key} of table {_table.Name}, because that has "
                    + "members which its class lacks, and they would be lost: "
                    + (RemovesMembers ? "call the table's MigrateAsync first" : "deploy a release that has them")
            );
        return RecordCodec.ToUtf8(next);
    }

    private byte[] Downgrade(byte[] json, int form) =>
        form == _table.Codec.Newest
            ? json
            : RecordCodec.Apply(InversesOf(_table.Codec.StepsBetween(form, _table.Codec.Newest)), json, _serializer);

    private IEnumerable<MigrationStep> InversesOf(IEnumerable<MigrationStep> steps) =>
        steps
            .Reverse()
            .Where(step => !_storedAdditions.Contains(step))
            .Select(step => step.Inverse)
            .OfType<MigrationStep>();

    /// <summary>Returns whether JSON is read as a record, even after an older program rewrites it.</summary>
    private bool ComesBack(Row row, byte[] json, int form)
    {
        var rewritten = JsonNode.Parse(json);
        if (!_older!.Rewrite(rewritten))
            return false;
        var marked = RecordCodec.Mark(form, RecordCodec.ToUtf8(rewritten));
        var expected = JsonNode.Parse(row.Value);
        if (
            JsonNode.DeepEquals(
                expected,
                JsonNode.Parse(_table.Codec.Upgrade(marked, _table.Codec.Newest, _serializer))
            )
        )
            return true;
        // The JSON may differ in members that the class doesn't read.
        var copy = _table.Read(row.Key, marked, _serializer).Record;
        return JsonNode.DeepEquals(expected, JsonNode.Parse(_table.Serialize(copy, _serializer)));
    }

    private string? CheckKey()
    {
        var isSame = _definition.Key == _table.KeyType.Name && _definition.IsPartitioned == _table.Keys.IsPartitioned;
        return isSame
            ? null
            : $"table {_table.Name} has the key {_definition.Key} {With(_definition.IsPartitioned)}, but this program "
                + $"declares {_table.KeyType.Name} {With(_table.Keys.IsPartitioned)}: "
                + "declare it as it was, or copy its records to a new table";

        static string With(bool isPartitioned) => isPartitioned ? "with partitions" : "without partitions";
    }

    private string? CheckMigrations()
    {
        var codec = _table.Codec;
        if (codec.Newest < _definition.Migration)
            return codec.OutdatedError(_definition.Migration);
        for (var number = _definition.OldestForm + 1; number <= codec.Newest; number++)
        {
            if (codec.Migrations.GetValueOrDefault(number) is not { Steps.Count: > 0 } own)
                return codec.MissingStepsError(number);
            if (!_definition.Migrations.TryGetValue(number, out var active))
                continue;
            if (active.Replace(ForNullsToo, "") != own.ToString())
                return $"Migration({number}) of table {_table.Name} is active as {active}, but this program declares "
                    + $"{own}: restore its steps, and put further ones into a new migration";
            foreach (var step in own.Steps.Where(step => active.Contains($"{step}{ForNullsToo}")))
            {
                if (!step.ReplacesNull!(_serializer))
                    return $"the step {step} of table {_table.Name} has replaced nulls, but with this class it would "
                        + "keep them: declare it with replacesNull: true";
            }
        }

        return null;
    }

    /// <returns>Why a pending step would lose values; null if all were applied.</returns>
    private string? Migrate(RecordShape shape)
    {
        foreach (var step in _pending)
        {
            var subject = $"the step {step} of table {_table.Name}";
            if (shape.FindIndivisibleAround(step.Path) is { } outer)
                return $"{subject} cannot reach into a recursive type, a union or an option: "
                    + $"convert \"{outer}\" as a whole";
            if (step.Kind == StepKind.Rename && shape.Overlaps(step.Path) && shape.Overlaps(step.NewPath))
                return $"{subject} would overwrite a stored member: rename \"{step.NewPath}\" before it, "
                    + "or use Add, which fills only the records that lack it";
            if (step.Function is not null && IsMisspelled(step.Path, shape))
                return $"{subject} names no member: use the names that the JSON has, in its case";
            if (step.Kind is StepKind.Rename or StepKind.Remove && !shape.Overlaps(step.Path))
                _idleSteps.Add(step);
            if (step.Kind == StepKind.Add && (shape.Overlaps(step.Path) || !step.IsComputed!.Value))
                _storedAdditions.Add(step);
            if (
                step.ReplacesNull?.Invoke(_serializer) == true
                && shape.Overlaps(step.Path)
                && !shape.ForbidsNull(step.Path)
            )
                _nullReplacements.Add(step);
            step.Apply(shape);
        }

        return null;
    }

    private bool IsMisspelled(string path, RecordShape shape)
    {
        var isMoved = _pending.Exists(step =>
            step.Function is null && path.StartsWith(step.Path, StringComparison.Ordinal)
        );
        return !isMoved
            && !shape.Overlaps(path)
            && !_own!.Overlaps(path)
            && shape.KindOf(RecordShape.ParentOf(path)) != RecordShape.Opaque;
    }

    private string? CheckShape(RecordShape migrated)
    {
        var conflicts = new ShapeDifference(migrated, _own!).FindConflicts();
        if (conflicts.Count == 0)
            return null;
        var number = Math.Max(_definition.Migration + 1, _table.Codec.Newest);
        var steps = string.Concat(conflicts.Select(conflict => conflict.Step).Distinct());
        return $"class {_table.RecordType.Name} doesn't match the records of table {_table.Name}:"
            + string.Concat(conflicts.Select(conflict => $"\n  {conflict.Reason}"))
            + string.Concat(_idleSteps.Select(step => $"\n  the step {step} names no stored member: check its case"))
            + $"\nIf it is another kind of record, give it a {_table.Noun} of its own. "
            + "Otherwise declare how the records change:"
            + $"\n  {_table.Noun}.Migration({number}){steps}"
            + "\nCheck that line, because it is a guess. "
            + $"Once all programs have it, call the {_table.Noun}'s MigrateAsync.";
    }

    /// <returns>Why the program cannot write the active form; null if the shape now has that form.</returns>
    private string? Revert(RecordShape shape)
    {
        foreach (var step in Enumerable.Reverse(_pending))
        {
            if (step is { Kind: StepKind.Convert, Back: null })
                return $"the step {step} has no function that converts back";
            if (step.Kind is StepKind.Rename or StepKind.Remove && shape.Overlaps(step.Path))
                return $"\"{step.Path}\" has another meaning than for older programs";
            if (!_storedAdditions.Contains(step))
                step.Inverse?.Apply(shape);
            else if (step.IsComputed!.Value && RemovesMembers)
                return $"some programs store \"{step.Path}\", and it may come from a removed member";
        }

        return null;
    }
}
