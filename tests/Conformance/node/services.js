// Tests the stores' ports for TiKV's clients with @grpc/grpc-js, on a playground of three stores in API mode v1.
'use strict';

const assert = require('node:assert/strict');
const { grpc, outcome, run, test } = require('./harness.js');
const { settings, insecure, store, call, codeOf, ask, key, place, raw, close } = require('./cluster.js');

test('raw calls', async () => {
  assert.equal((await raw('RawPut', { key: key('a'), value: key('1') })).error, '');
  assert.equal((await raw('RawGet', { key: key('a') })).value.toString(), '1');
  assert.equal((await raw('RawGet', { key: key('absent') })).not_found, true);
  await raw('RawBatchPut', { pairs: ['b', 'c', 'd'].map(k => ({ key: key(k), value: key(`of ${k}`) })) }, 'b');
  const pairs = await raw('RawBatchGet', { keys: ['a', 'c', 'absent'].map(key) }, 'a');
  assert.deepEqual(pairs.pairs.map(p => p.value.toString()), ['1', 'of c']);
  assert.deepEqual((await raw('RawScan', { start_key: key('b'), end_key: key('d'), limit: 10 })).kvs.map(p => p.key.toString()), ['b', 'c']);
  assert.deepEqual((await raw('RawScan', { start_key: key('d'), end_key: key('a'), limit: 2, reverse: true }, 'c')).kvs.map(p => p.key.toString()),
    ['c', 'b']);
  const swapped = await raw('RawCompareAndSwap', { key: key('a'), value: key('2'), previous_value: key('1') });
  assert.deepEqual([swapped.succeed, swapped.error], [true, '']);
  assert.equal((await raw('RawCompareAndSwap', { key: key('a'), value: key('3'), previous_value: key('1') })).succeed, false);
  assert.equal((await raw('RawChecksum', { ranges: [{ start_key: key('a'), end_key: key('z') }] }, 'a')).total_kvs, '4');
  await raw('RawBatchDelete', { keys: ['b', 'c'].map(key) }, 'b');
  await raw('RawDelete', { key: key('d') });
  assert.equal((await raw('RawGet', { key: key('c') })).not_found, true);
  await raw('RawDeleteRange', { start_key: key('a'), end_key: key('z') });
  assert.deepEqual((await raw('RawScan', { start_key: key(''), end_key: key(''), limit: 10 })).kvs, []);
  assert.match((await raw('RawPut', { key: key('t'), value: key('1'), ttl: '5' })).error, /^ttl is not enabled/);
});

test('scans and batches are whole, however large', async () => {
  const keys = Array.from({ length: 40 }, (_, i) => key(`large-${String(i).padStart(2, '0')}`));
  for (const k of keys) await raw('RawPut', { key: k, value: Buffer.alloc(500_000, 1) });
  const scan = await raw('RawScan', { start_key: key('large-'), end_key: key('large.'), limit: 1000 });
  assert.equal(scan.kvs.length, 40);
  assert.equal(scan.kvs.reduce((sum, kv) => sum + kv.value.length, 0), 20_000_000);
  const got = await raw('RawBatchGet', { keys }, 'large-');
  assert.equal(got.pairs.reduce((sum, kv) => sum + kv.value.length, 0), 20_000_000);
  await raw('RawDeleteRange', { start_key: key('large-'), end_key: key('large.') });
});

test('region errors that tell the client what to do', async () => {
  const { region, leader, address, context } = await place('a');
  const error = async (at, change) => (await call(store(at), 'RawGet', { key: key('a'), context: { ...context, ...change } })).region_error;
  assert.equal((await error(address, { region_id: '999999' })).region_not_found.region_id, '999999');
  const follower = region.peers.find(p => p.id !== leader.id);
  const { store: other } = await ask('GetStore', { store_id: follower.store_id });
  const notLeader = await error(other.address, { peer: follower });
  assert.equal(notLeader.not_leader.region_id, region.id);
  assert.equal(notLeader.not_leader.leader?.id ?? leader.id, leader.id);
  assert.equal((await error(other.address, {})).store_not_match.actual_store_id, follower.store_id);
  const epoch = { ...region.region_epoch, version: String(BigInt(region.region_epoch.version) + 1n) };
  assert.equal((await error(address, { region_epoch: epoch })).epoch_not_match.current_regions[0].id, region.id);
  assert.ok((await error(address, { region_epoch: epoch })).message.length > 0);
});

test('requests of another API mode', async () => {
  const { address, context } = await place('a');
  const error = async mode => (await call(store(address), 'RawGet', { key: key('a'), context: { ...context, api_version: mode } })).error;
  assert.match(await error('V2'), /the cluster runs v1: .* tikv.pd.api-version = v2/);
  assert.match(await error('V3'), /has API mode v3, but the cluster runs v1: the API modes are v1, v1ttl and v2/);
});

test('batches: every id once, with the case of its request', async () => {
  const { address, context } = await place('batch');
  const stream = store(address).BatchCommands();
  const seen = outcome(stream);
  const wanted = new Map();
  let id = 0;
  for (let b = 0; b < 20; b++) {
    const [requests, request_ids] = [[], []];
    const add = (request, cmd) => {
      requests.push(request);
      request_ids.push(String(++id));
      wanted.set(String(id), cmd);
    };
    for (let i = 0; i < 20; i++) add({ RawPut: { context, key: key(`batch-${b}-${i}`), value: key('v') } }, 'RawPut');
    add({ RawGet: { context, key: key('batch-absent') } }, 'RawGet');
    add({ RawGet: { context: { ...context, region_id: '999999' }, key: key('a') } }, 'RawGet');
    add({ Empty: { test_id: '7' } }, 'Empty');
    add({ Commit: { context } }, 'Commit');
    add({}, undefined);
    stream.write({ requests, request_ids });
  }
  stream.end();
  const { code, messages } = await seen;
  assert.equal(code, 0);
  const got = messages.flatMap(m => m.request_ids.map((i, n) => [i, m.responses[n]]));
  assert.equal(got.length, wanted.size);
  for (const [i, response] of got) {
    assert.equal(response.cmd, wanted.get(i));
    wanted.delete(i);
    if (response.cmd === 'Empty') assert.equal(response.Empty.test_id, '7');
  }
  assert.equal(wanted.size, 0);
  assert.equal((await raw('RawScan', { start_key: key('batch-'), end_key: key('batch.'), limit: 1000 })).kvs.length, 400);
});

test('a batch stream that is left, and another', async () => {
  const { address, context } = await place('batch');
  for (let i = 0; i < 20; i++) {
    const stream = store(address).BatchCommands();
    const ended = outcome(stream);
    const batch = { requests: [{ RawGet: { context, key: key('batch-0-0') } }], request_ids: ['1'] };
    stream.write(batch);
    await new Promise(resolve => stream.once('data', resolve));
    // Cancel half of the streams while a request is under way.
    if (i % 2) stream.write(batch);
    stream.cancel();
    assert.equal((await ended).code, 1);
  }
  assert.equal((await raw('RawGet', { key: key('batch-0-0') })).value.toString(), 'v');
});

test('a split, and the region error that tells of it', async () => {
  await raw('RawPut', { key: key('s1'), value: key('1') });
  await raw('RawPut', { key: key('s9'), value: key('9') });
  const before = await place('s9');
  const split = await raw('SplitRegion', { split_keys: [key('s5')], is_raw_kv: true }, 's5');
  assert.deepEqual(split.regions.map(r => r.region_epoch.version).length, 2);
  const stale = await call(store(before.address), 'RawGet', { key: key('s9'), context: before.context });
  assert.ok(stale.region_error.epoch_not_match.current_regions.length > 0);
  assert.equal((await raw('RawGet', { key: key('s1') })).value.toString(), '1');
  assert.equal((await raw('RawGet', { key: key('s9') })).value.toString(), '9');
  const { region } = await place('s9');
  assert.equal(region.start_key.toString(), 's5');
  assert.equal((await ask('GetPrevRegion', { region_key: key('s9') })).region.end_key.toString(), 's5');
});

test('what is not there yet', async () => {
  const path = '/tikvpb.Tikv/RawCoprocessor';
  const Other = grpc.makeGenericClientConstructor({
    RawCoprocessor: { path, requestStream: false, responseStream: false, requestSerialize: b => b, responseDeserialize: b => b } });
  const other = new Other(settings.stores[0], insecure);
  assert.equal(await codeOf(other, 'RawCoprocessor', Buffer.alloc(0)), 12);
  other.close();
});

run(close);
