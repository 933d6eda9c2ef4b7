// Tests how TiKV's clients read and move safe points, and how these affect transactions, on a default playground.
// Each case relies on the ones before it.
'use strict';

const assert = require('node:assert/strict');
const { run, test } = require('./harness.js');
const { store, call, ask, key, close } = require('./cluster.js');
const { at, timestamp } = require('./transactions.js');
const { callerOf, eachWay } = require('./caller.js');

const put = (key, value) => ({ op: 'Put', key, value: Buffer.from(value) });
const forever = '9223372036854775807';

// Returns the response without its header, which must not contain an error.
async function pd(method, request) {
  const { header, ...answer } = await ask(method, request);
  assert.equal(header.error, null);
  return answer;
}

// Returns the types of all stored writes of a key.
async function versions(of) {
  const { address, context } = await at(of.toString());
  const { region_error, info } = await call(store(address), 'MvccGetByKey', { context, key: of });
  assert.equal(region_error, null);
  return info.writes.map(w => w.type).join();
}

test('who needs old versions holds the safe point back', async () => {
  const [old, now] = [await timestamp(), await timestamp()];
  const service = (id, ttl, safe_point) => pd('UpdateServiceGCSafePoint', { service_id: key(id), TTL: ttl, safe_point });
  assert.ok(BigInt((await service('backup', '600', old)).min_safe_point) <= BigInt(old));
  const { new_barrier_info: set } = await pd('SetGCBarrier', { barrier_id: 'reader', barrier_ts: now, ttl_seconds: forever });
  assert.deepEqual(set, { barrier_id: 'reader', barrier_ts: now, ttl_seconds: forever });
  const held = await pd('AdvanceTxnSafePoint', { target: now });
  assert.equal(held.new_txn_safe_point, old);
  assert.match(held.blocker_description, /backup/);
  assert.equal((await pd('DeleteGCBarrier', { barrier_id: 'client-gc' })).deleted_barrier_info.barrier_ts, now);
  const { gc_state: state } = await pd('GetGCState', { keyspace_scope: { keyspace_id: 0xffffffff } });
  assert.deepEqual([state.txn_safe_point, state.gc_barriers.map(b => b.barrier_id).sort()], [old, ['backup', 'reader']]);
  assert.deepEqual((await pd('GetAllKeyspacesGCStates', {})).gc_states[0], state);
  // A time to live of 0 removes the service's safe point.
  await service('backup', '0', old);
  assert.equal((await pd('DeleteGCBarrier', { barrier_id: 'reader' })).deleted_barrier_info.barrier_ts, now);
  assert.equal((await pd('AdvanceTxnSafePoint', { target: now })).new_txn_safe_point, now);
  assert.equal((await pd('AdvanceGCSafePoint', { target: old, has_resolved_keyspaces: true })).new_gc_safe_point, old);
  // The GC safe point never moves back.
  assert.equal((await pd('UpdateGCSafePoint', { safe_point: String(BigInt(old) - 1n) })).new_safe_point, old);
  assert.equal((await pd('GetGCSafePoint', {})).safe_point, old);
});

test('old versions go, and nobody reads or writes below them', eachWay('old', async ({ k, send, write, get, prewrite }) => {
  const { start: before } = await write(put(k('a'), '1'), put(k('b'), '1'));
  await write(put(k('a'), '2'), { op: 'Del', key: k('b') });
  assert.deepEqual([await versions(k('a')), await versions(k('b'))], ['Put,Put', 'Del,Put']);
  const end = await timestamp();
  assert.equal((await pd('UpdateGCSafePoint', { safe_point: end })).new_safe_point, end);
  // PD would take up to a minute to finish the run.
  await pd('AdvanceGCSafePoint', { target: end, has_resolved_keyspaces: true });
  // Stores learn the new safe point with their next heartbeat.
  const refused = /is beyond PD's/;
  for (const timeout = Date.now() + 60000; refused.test((await send('KvGC', { safe_point: end })).error?.abort);)
    assert.ok(Date.now() < timeout);
  assert.deepEqual([await versions(k('a')), await versions(k('b'))], ['Put', '']);
  const tooOld = /^GC life time is shorter than transaction duration/;
  assert.match((await send('KvGet', { key: k('a'), version: before })).error.abort, tooOld);
  assert.match((await prewrite(before, [put(k('c'), '1')])).errors[0].abort, tooOld);
  assert.equal((await get(k('a'))).value.toString(), '2');
}));

test('a range is deleted with all its versions and locks', eachWay('drop', async ({ k, send, write, get, lock }) => {
  await write(put(k('a'), '1'), put(k('b'), '1'));
  const start = await timestamp();
  assert.deepEqual((await lock(start, k('a'))).errors, []);
  assert.equal((await send('KvDeleteRange', { start_key: k('a'), end_key: k('b') })).error, '');
  assert.deepEqual([await versions(k('a')), await versions(k('b'))], ['', 'Put']);
  assert.deepEqual((await send('KvScanLock', { start_key: k(''), end_key: k('z'), max_version: start })).locks, []);
  assert.equal((await get(k('b'))).value.toString(), '1');
}));

test('the versions of a transaction are found by its start', async () => {
  const { k, write } = callerOf('found', 'alone');
  const { start } = await write(put(k('a'), '1'));
  const { address, context } = await at(k('').toString());
  const find = async start_ts => call(store(address), 'MvccGetByStartTs', { context, start_ts });
  assert.deepEqual([(await find(start)).key, (await find(await timestamp())).info], [k('a'), null]);
});

run(close);
