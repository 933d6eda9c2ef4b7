using Google.Protobuf;
using TiKvActors.Regions.Apply;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Tests.Stores;

public sealed class LockTableTests
{
    [Fact]
    public void Table_that_overflows_stays_safe_and_becomes_exact_again()
    {
        var random = new Random(1);
        var rows = DataState.Empty;
        var table = Load();
        for (var step = 0; step < 2000; step++)
        {
            var key = ByteString.CopyFromUtf8($"{random.Next(100)}");
            if (random.Next(3) == 0)
                Delete(key);
            else
                Put(key);
            var oldest = rows
                .Lock.All.ToArray()
                .Select(row => LockRecord.Decode([], row.Value))
                .Where(held => held.Kind == LockKind.Put)
                .Min(held => (ulong?)held.StartTs);
            Assert.InRange(table.Oldest, 1ul, oldest ?? ulong.MaxValue);
            Assert.DoesNotContain(rows.Lock.All.ToArray(), row => table.Lacks(row.Key));
        }

        Assert.Null(table.Count);
        table = Load();
        foreach (var row in rows.Lock.All.ToArray().Where(row => row.Value[0] == (byte)LockKind.Put))
            Delete(row.Key);
        Assert.Equal(ulong.MaxValue, table.Oldest);
        foreach (var row in rows.Lock.All)
            Delete(row.Key);
        Assert.Equal((0, ulong.MaxValue), (table.Count, table.Oldest));

        void Put(ByteString key)
        {
            var kind = random.Next(4) == 0 ? LockKind.Put : LockKind.Pessimistic;
            var stored = new LockRecord
            {
                Kind = kind,
                Primary = key,
                StartTs = (ulong)random.Next(1, 1000),
            }.Encode();
            rows = rows.With(ColumnFamily.Lock, rows.Lock.With(key, stored));
            table.Put(key, stored);
        }

        void Delete(ByteString key)
        {
            rows = rows.With(ColumnFamily.Lock, rows.Lock.Without(key));
            table.Delete(key);
            if (table.IsOutdated)
                table = Load();
        }

        LockTable Load()
        {
            var loaded = new LockTable(maxBytes: 1000);
            loaded.Load(new DataStateSnapshot(rows).OpenCursor(ColumnFamily.Lock, [], []));
            return loaded;
        }
    }
}
