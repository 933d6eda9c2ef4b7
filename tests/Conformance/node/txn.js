// Tests transactions as TiKV's clients make them, on a playground in API mode v2: with keys of API V1, as separate calls and in BatchCommands.
'use strict';

const assert = require('node:assert/strict');
const { run, test } = require('./harness.js');
const { store, call, addressOf, key, locate, close } = require('./cluster.js');
const { at, batch, commit, get, kv, memcomparable, prewrite, put, timestamp, write } = require('./transactions.js');

test('two keys are set as a whole, in two phases', async () => {
  const start = await timestamp();
  assert.deepEqual((await prewrite(start, [put('key1', 'value1'), put('key2', 'value2')])).errors, []);
  const locked = (await get('key2')).error.locked;
  assert.deepEqual([locked.primary_lock.toString(), locked.lock_version], ['key1', start]);
  const end = await timestamp();
  assert.equal((await commit(start, end, 'key1', 'key2')).error, null);
  assert.equal((await get('key1')).value.toString(), 'value1');
  assert.equal((await get('key1', start)).not_found, true);
  const scan = await kv('KvScan', 'key1', { start_key: key('key'), end_key: key('kez'), limit: 256, version: await timestamp() });
  assert.deepEqual(scan.pairs.map(p => p.value.toString()), ['value1', 'value2']);
});

test('who writes on an old snapshot hears of the conflict', async () => {
  const [old, start] = [await timestamp(), await timestamp()];
  await prewrite(start, [put('conflict', 'first')]);
  const end = await timestamp();
  await commit(start, end, 'conflict');
  const { conflict, retryable } = (await prewrite(old, [put('conflict', 'second')])).errors[0];
  assert.deepEqual([conflict.start_ts, conflict.conflict_ts, conflict.conflict_commit_ts], [old, start, end]);
  assert.ok(retryable.length > 0);
});

test('one phase, or two if the store says so', async () => {
  const start = await timestamp();
  const answer = await prewrite(start, [put('short', 'way')], { try_one_pc: true });
  assert.deepEqual(answer.errors, []);
  if (answer.one_pc_commit_ts === '0') {
    assert.equal(answer.min_commit_ts, '0');
    assert.equal((await commit(start, await timestamp(), 'short')).error, null);
  }
  assert.equal((await get('short')).value.toString(), 'way');
});

test('the lock of a client that died is undone by whoever meets it', async () => {
  const start = await timestamp();
  await prewrite(start, [put('dead', 'end')], { lock_ttl: '1' });
  const status = await kv('KvCheckTxnStatus', 'dead', { primary_key: key('dead'), lock_ts: start,
    caller_start_ts: await timestamp(), current_ts: String(BigInt(await timestamp()) + (1000n << 18n)), rollback_if_not_exist: true });
  assert.deepEqual([status.action, status.lock_ttl, status.commit_version], ['TTLExpireRollback', '0', '0']);
  assert.equal((await get('dead')).not_found, true);
  assert.equal((await commit(start, await timestamp(), 'dead')).error.txn_lock_not_found.key.toString(), 'dead');
});

test('pessimistic locks', async () => {
  const [first, second] = [await timestamp(), await timestamp()];
  const lock = (start, more) => kv('KvPessimisticLock', 'wanted', { start_version: start, for_update_ts: start, primary_lock: key('wanted'),
    lock_ttl: '3000', mutations: [{ op: 'PessimisticLock', key: key('wanted') }], ...more });
  assert.deepEqual((await lock(first)).errors, []);
  assert.equal((await lock(second, { wait_timeout: '-1' })).errors[0].locked.lock_version, first);
  await kv('KVPessimisticRollback', 'wanted', { start_version: first, for_update_ts: first, keys: [key('wanted')] });
  assert.deepEqual((await lock(second, { return_values: true })).not_founds, [true]);
  await kv('KVPessimisticRollback', 'wanted', { start_version: second, for_update_ts: second, keys: [key('wanted')] });
});

test('every replica reads what is committed, with its leader or later without it', async () => {
  const start = await timestamp();
  await prewrite(start, [put('key3', 'value3')]);
  await commit(start, await timestamp(), 'key3');
  const version = await timestamp();
  const { region } = await locate(memcomparable('key3'));
  for (const peer of region.peers) {
    for (const how of [{ replica_read: true }, { stale_read: true }]) {
      const context = { region_id: region.id, region_epoch: region.region_epoch, peer, api_version: 'V1', ...how };
      for (const end = Date.now() + 60000; ; await new Promise(resolve => setTimeout(resolve, 50))) {
        const reply = await call(store(await addressOf(peer.store_id)), 'KvGet', { context, key: key('key3'), version });
        if (reply.value.toString() === 'value3') break;
        assert.ok(Date.now() < end && reply.region_error, JSON.stringify(reply));
        const unready = reply.region_error.data_is_not_ready;
        if (unready) assert.ok(how.stale_read && BigInt(unready.safe_ts) < BigInt(version));
      }
    }
  }
});

test('the same in BatchCommands', async () => {
  const { address, context } = await at('batch');
  const start = await timestamp();
  const written = await batch(address, { Prewrite: { context, start_version: start, primary_lock: key('batch'), lock_ttl: '3000', mutations: [put('batch', 'way')] } });
  assert.deepEqual([written.region_error, written.errors], [null, []]);
  const committed = await batch(address, { Commit: { context, start_version: start, commit_version: await timestamp(), keys: [key('batch')] } });
  assert.equal(committed.error, null);
  const got = await batch(address, { Get: { context, key: key('batch'), version: await timestamp() } });
  assert.equal(got.value.toString(), 'way');
});

test('who waits for whose lock', async () => {
  const [first, second] = [await timestamp(), await timestamp()];
  const lock = (start, wait) => kv('KvPessimisticLock', 'queue', { start_version: start, for_update_ts: start, primary_lock: key('queue'),
    lock_ttl: '20000', wait_timeout: wait, mutations: [{ op: 'PessimisticLock', key: key('queue') }] });
  assert.deepEqual((await lock(first, '-1')).errors, []);
  const waits = lock(second, '20000');
  const { address } = await at('queue');
  let entries = [];
  while (entries.length === 0) ({ entries } = await call(store(address), 'GetLockWaitInfo', {}));
  assert.deepEqual(entries.map(e => [e.txn, e.wait_for_txn, e.key.toString()]), [[second, first, 'queue']]);
  await kv('KVPessimisticRollback', 'queue', { start_version: first, for_update_ts: first, keys: [key('queue')] });
  // After the wait, clients repeat the request with a newer timestamp.
  const { conflict } = (await waits).errors[0];
  assert.deepEqual([conflict.conflict_ts, conflict.conflict_commit_ts, conflict.reason], [first, '0', 'PessimisticRetry']);
  assert.deepEqual((await lock(second, '20000')).errors, []);
  await kv('KVPessimisticRollback', 'queue', { start_version: second, for_update_ts: second, keys: [key('queue')] });
});

test('a deadlock is told with its cycle, whose requests are named by their tags', async () => {
  const [first, second] = [await timestamp(), await timestamp()];
  // Clients compare FarmHashes to find out whether the key that closes the cycle is one of theirs.
  const hashes = { knot1: '1277295798049982715', knot2: '4704549076819907655' };
  const lock = async (start, name, tag, wait) => {
    const { address, context } = await at(name);
    return call(store(address), 'KvPessimisticLock', { context: { ...context, resource_group_tag: key(tag) }, start_version: start,
      for_update_ts: start, primary_lock: key(name), lock_ttl: '20000', wait_timeout: wait, mutations: [{ op: 'PessimisticLock', key: key(name) }] });
  };
  const rollback = (start, name) => kv('KVPessimisticRollback', name, { start_version: start, for_update_ts: start, keys: [key(name)] });
  assert.deepEqual((await lock(first, 'knot1', 'a', '-1')).errors, []);
  assert.deepEqual((await lock(second, 'knot2', 'b', '-1')).errors, []);
  const waits = lock(first, 'knot2', 'c', '20000');
  const { address } = await at('knot2');
  while ((await call(store(address), 'GetLockWaitInfo', {})).entries.length === 0);
  const { deadlock } = (await lock(second, 'knot1', 'd', '20000')).errors[0];
  assert.deepEqual([deadlock.lock_ts, deadlock.lock_key.toString(), deadlock.deadlock_key_hash], [first, 'knot1', hashes.knot2]);
  assert.deepEqual(deadlock.wait_chain.map(w => [w.txn, w.wait_for_txn, w.key.toString(), w.key_hash, w.resource_group_tag.toString()]),
    [[first, second, 'knot2', hashes.knot2, 'c'], [second, first, 'knot1', hashes.knot1, 'd']]);
  await rollback(second, 'knot2');
  assert.equal((await waits).errors[0].conflict.reason, 'PessimisticRetry');
  for (const name of ['knot1', 'knot2']) await rollback(first, name);
});

test('a flashback keeps everybody else away, and brings back what was', async () => {
  for (const inBatch of [false, true]) {
    await write('flash', 'old');
    const version = await timestamp();
    await write('flash', 'new');
    const { address, context } = await at('flash');
    const ask = async (method, request) => inBatch && method.startsWith('Kv')
      ? batch(address, { [method.slice(2)]: { context, ...request } }) : call(store(address), method, { context, ...request });
    const range = { start_key: key('flash'), end_key: key('flasi'), start_ts: await timestamp(), version };
    const finish = async () => ask('KvFlashbackToVersion', { ...range, commit_ts: await timestamp() });
    assert.equal((await finish()).region_error.FlashbackNotPrepared.region_id, context.region_id);
    const prepared = await ask('KvPrepareFlashbackToVersion', range);
    assert.deepEqual([prepared.region_error, prepared.error], [null, '']);
    const refused = (await ask('KvGet', { key: key('flash'), version: await timestamp() })).region_error;
    assert.equal(refused.FlashbackInProgress.flashback_start_ts, range.start_ts);
    const written = await ask('KvPrewrite', { start_version: await timestamp(), primary_lock: key('flash'), lock_ttl: '3000', mutations: [put('flash', 'late')] });
    assert.notEqual(written.region_error.FlashbackInProgress, null);
    assert.equal((await ask('KvGet', { key: key('flash'), version })).value.toString(), 'old');
    const finished = await finish();
    assert.deepEqual([finished.region_error, finished.error], [null, '']);
    assert.equal((await get('flash')).value.toString(), 'old');
  }
});

test('a range is destroyed, and what others have in it is not', async () => {
  for (const k of ['drop1', 'drop2', 'keep']) await write(k, 'there');
  const { address } = await at('drop1');
  // Clients send this request to a store, without a region. Keys that begin with 'r\0' or 'x\0' belong to keyspaces, so they stay.
  const destroyed = await call(store(address), 'UnsafeDestroyRange',
    { context: { api_version: 'V1' }, start_key: key('drop'), end_key: key('droq') });
  assert.deepEqual([destroyed.region_error, destroyed.error], [null, '']);
  assert.deepEqual([(await get('drop1')).not_found, (await get('drop2')).not_found, (await get('keep')).not_found], [true, true, false]);
  const raw = key('r\0\0\0kept');
  const written = await call(store(address), 'RawPut', { context: { api_version: 'V2' }, key: raw, value: raw });
  assert.deepEqual([written.region_error, written.error], [null, '']);
  await call(store(address), 'UnsafeDestroyRange', { context: { api_version: 'V1' }, start_key: key('q'), end_key: key('t') });
  assert.deepEqual((await call(store(address), 'RawGet', { context: { api_version: 'V2' }, key: raw })).value, raw);
});

test('keys of keyspaces are not for clients that know none', async () => {
  for (const k of ['r\0aw', 'x\0enon'])
    assert.match((await prewrite(await timestamp(), [put(k, '1')])).errors[0].abort, /begins with 'r' or 'x' and a zero byte.*API mode v1/);
  for (const k of ['r', 'result', 'x', 'x1']) {
    await write(k, k);
    assert.deepEqual((await get(k)).value, key(k));
  }
});

run(close);
