// Tests PD's port with @grpc/grpc-js and over HTTP, on a playground of three stores in API mode v1.
'use strict';

const assert = require('node:assert/strict');
const { load, outcome, run, test } = require('./harness.js');
const { settings, insecure, pd, call, codeOf, header, ask, key, place, raw, close } = require('./cluster.js');
const { PD } = load('pdpb.proto').pdpb;
const { Health } = load('grpc/health/v1/health.proto').grpc.health.v1;
const { KV, Cluster } = load('etcd/rpc.proto').etcdserverpb;
const { MetaStorage } = load('meta_storagepb.proto').meta_storagepb;

test('members, and a header that clients can use', async () => {
  const members = await call(pd, 'GetMembers', {});
  assert.notEqual(members.header.cluster_id, '0');
  assert.equal(members.header.error, null);
  assert.deepEqual(members.members.map(m => m.client_urls), settings.pds.map(p => [`http://${p}`]));
  assert.ok(members.members.every(m => m.member_id !== '0'));
  assert.ok(members.members.some(m => m.member_id === members.leader.member_id && m.client_urls[0] === members.leader.client_urls[0]));
  for (const url of settings.pds) {
    const other = new PD(url, insecure);
    assert.deepEqual((await call(other, 'GetMembers', {})).leader, members.leader);
    other.close();
  }
});

test('requests of another cluster are refused', async () => {
  const stranger = { header: { cluster_id: '1' } };
  const error = await call(pd, 'GetRegion', stranger).then(() => null, e => e);
  assert.equal(error.code, 9);
  assert.match(error.details, /^mismatch cluster id, need \d+ but got 1$/);
  assert.equal(await codeOf(pd, 'GetMembers', stranger), 0);
});

test('stores with the addresses of their gRPC ports', async () => {
  const { stores } = await ask('GetAllStores', {});
  assert.deepEqual(stores.map(s => s.address).sort(), settings.stores);
  assert.ok(stores.every(s => /^\d+\.\d+\.\d+/.test(s.version)));
  assert.deepEqual(stores.map(s => s.status_address).sort(), settings.statuses);
  for (const s of stores)
    assert.equal((await ask('GetStore', { store_id: s.id })).store.address, s.address);
  const unknown = await ask('GetStore', { store_id: '999' });
  assert.equal(unknown.header.error.message, 'invalid store ID 999, not found');
  assert.equal((await ask('IsBootstrapped', {})).bootstrapped, true);
});

test('regions by key, by id, before a key, in a range', async () => {
  const { region, leader } = await place('');
  assert.equal(region.start_key.length, 0);
  assert.equal((await ask('GetRegionByID', { region_id: region.id })).leader.id, leader.id);
  assert.equal((await ask('GetRegionByID', { region_id: '999999' })).region, null);
  assert.equal((await ask('GetPrevRegion', { region_key: key('') })).region, null);
  const scan = await ask('ScanRegions', { limit: 0 });
  assert.deepEqual(scan.regions.map(r => r.region.id), scan.region_metas.map(r => r.id));
  assert.deepEqual(scan.regions.map(r => r.leader.id), scan.leaders.map(l => l.id));
});

// Converts a map with 64-bit keys, which the package returns as bytes.
const ids = map => Object.fromEntries(Object.entries(map).map(([id, item]) => [Buffer.from(id, 'latin1').readBigUInt64LE(), item]));

test('regions of many requests on one stream', async () => {
  const mine = await header();
  const { region, leader } = await place('');
  const query = pd.QueryRegion();
  const seen = outcome(query);
  query.write({ header: mine, keys: [key(''), key('q1')], prev_keys: [key('')], ids: ['999999'] });
  // Responses come in order: each contains the id that only its request has.
  for (let i = 1; i <= 100; i++) query.write({ header: mine, ids: [region.id, String(1000000 + i)] });
  query.end();
  const { code, messages: [first, ...rest] } = await seen;
  assert.deepEqual([code, first.header.error, first.key_id_map[0], first.prev_key_id_map], [0, null, region.id, ['0']]);
  const found = ids(first.regions_by_id);
  assert.deepEqual([found[region.id].region, found[region.id].leader], [region, leader]);
  assert.equal(found[999999].region, null);
  assert.deepEqual(rest.map(m => Object.keys(ids(m.regions_by_id))), rest.map((_, i) => [region.id, String(1000001 + i)]));
});

test('regions of another cluster', async () => {
  const query = pd.QueryRegion();
  const seen = outcome(query);
  query.write({ header: { cluster_id: '1' }, keys: [key('')] });
  assert.equal((await seen).code, 9);
});

test('ids', async () => {
  const [one, two] = [await ask('AllocID', {}), await ask('AllocID', {})];
  assert.ok(BigInt(two.id) > BigInt(one.id));
});

test('keyspaces', async () => {
  const { Keyspace } = load('keyspacepb.proto').keyspacepb;
  const client = new Keyspace(settings.pds[0], insecure);
  const found = await call(client, 'LoadKeyspace', { header: await header(), name: 'DEFAULT' });
  assert.deepEqual([found.header.error, found.keyspace.name, found.keyspace.id, found.keyspace.state], [null, 'DEFAULT', 0, 'ENABLED']);
  assert.equal((await call(client, 'GetAllKeyspaces', { header: await header() })).keyspaces[0].name, 'DEFAULT');
  client.close();
});

const value = t => (BigInt(t.physical) << 18n) + BigInt(t.logical);

test('timestamps in order, of many requests in progress', async () => {
  const mine = await header();
  const tso = pd.Tso();
  const seen = outcome(tso);
  for (let i = 0; i < 500; i++) tso.write({ header: mine, count: 1 + i % 10 });
  tso.end();
  const { code, messages } = await seen;
  assert.deepEqual([code, messages.map(m => m.count)], [0, Array.from({ length: 500 }, (_, i) => 1 + i % 10)]);
  let last = 0n;
  for (const m of messages) {
    assert.ok(value(m.timestamp) - BigInt(m.count) >= last, 'two answers share a timestamp');
    last = value(m.timestamp);
  }
});

test('timestamps of streams that are left, one message each', async () => {
  const mine = await header();
  let last = 0n;
  for (let i = 0; i < 50; i++) {
    const tso = pd.Tso();
    tso.on('error', () => { });
    tso.write({ header: mine, count: 1 });
    const { timestamp } = await new Promise(resolve => tso.once('data', resolve));
    assert.ok(value(timestamp) > last);
    last = value(timestamp);
    tso.cancel();
  }
  assert.ok(value((await ask('GetMinTS', {})).timestamp) > last);
});

test('timestamps of another cluster, and of none', async () => {
  for (const [request, code] of [[{ header: { cluster_id: '1' }, count: 1 }, 9], [{ header: await header(), count: 0 }, 3]]) {
    const tso = pd.Tso();
    const seen = outcome(tso);
    tso.write(request);
    assert.equal((await seen).code, code);
  }
});

test('safe points', async () => {
  assert.equal((await ask('GetGCSafePoint', {})).safe_point, '0');
  const state = await ask('GetGCState', { keyspace_scope: { keyspace_id: 0xffffffff } });
  assert.equal(state.header.error, null);
  assert.equal(state.gc_state.txn_safe_point, '0');
});

test('health of both ports', async () => {
  for (const address of [settings.pds[0], settings.stores[0]]) {
    const health = new Health(address, insecure);
    assert.equal((await call(health, 'Check', { service: '' })).status, 'SERVING');
    assert.equal(await codeOf(health, 'Check', { service: 'no.Such' }), 5);
    health.close();
  }
});

test('cluster info and configuration', async () => {
  // This request has a header of the same type as a response, with any cluster id.
  const info = await call(pd, 'GetClusterInfo', { header: { cluster_id: '1' } });
  assert.deepEqual([info.header.error, info.serviceModes[0]], [null, 'PD_SVC_MODE']);
  assert.equal(info.header.cluster_id, (await header()).cluster_id);
  assert.equal((await ask('GetClusterConfig', {})).cluster.max_peer_count, 3);
});

test('a split that PD is asked for, with a leader from the first moment', async () => {
  const split = await ask('SplitRegions', { split_keys: ['p2', 'p4'].map(key) });
  assert.deepEqual([split.header.error, split.finished_percentage, split.regions_id.length], [null, '100', 2]);
  for (const id of split.regions_id) {
    const { region, leader } = await ask('GetRegionByID', { region_id: id });
    assert.ok(region.peers.some(p => p.id === leader.id));
  }
  // The second time, there is nothing left to split.
  assert.deepEqual((await ask('SplitRegions', { split_keys: ['p2', 'p4'].map(key) })).regions_id, split.regions_id);
  const both = await ask('SplitAndScatterRegions', { split_keys: [key('p6')] });
  assert.deepEqual([both.split_finished_percentage, both.scatter_finished_percentage, both.regions_id.length], ['100', '100', 1]);
  await raw('RawPut', { key: key('p3'), value: key('3') });
  assert.equal((await raw('RawGet', { key: key('p3') })).value.toString(), '3');
});

test('regions of several ranges', async () => {
  const ranges = [['p1', 'p2'], ['p3', 'p5'], ['p7', 'p8']].map(([start, end]) => ({ start_key: key(start), end_key: key(end) }));
  const { header: head, regions } = await ask('BatchScanRegions', { ranges, contain_all_key_range: true });
  assert.equal(head.error, null);
  assert.deepEqual(regions.slice(1).map(r => r.region.start_key.toString()), ['p2', 'p4', 'p6']);
  assert.ok(regions.every(r => r.region.peers.some(p => p.id === r.leader.id)));
  assert.equal((await ask('BatchScanRegions', { ranges, limit: 2 })).regions.length, 2);
  ranges.reverse();
  assert.equal((await ask('BatchScanRegions', { ranges })).header.error.type, 'INVALID_VALUE');
});

test('settings that PD keeps for others are none', async () => {
  const { items } = await ask('LoadGlobalConfig', { names: ['a'] });
  assert.deepEqual(items.map(i => [i.name, i.error.type]), [['a', 'GLOBAL_CONFIG_NOT_FOUND']]);
});

test('scattering ends', async () => {
  const { region } = await place('p3');
  assert.equal((await ask('ScatterRegion', { regions_id: [region.id] })).finished_percentage, '100');
  assert.equal((await ask('ScatterRegion', { region_id: region.id })).finished_percentage, '100');
  assert.equal((await ask('ScatterRegion', { regions_id: ['999999'] })).header.error.type, 'REGION_NOT_FOUND');
  // Clients wait until there is no running operator of this kind.
  const isScattering = ({ header, desc, status }) => !header.error && desc.toString() === 'scatter-region' && status === 'RUNNING';
  while (isScattering(await ask('GetOperator', { region_id: region.id })));
});

test('PD as the etcd that client-go takes it for', async () => {
  const etcd = [new Cluster(settings.pds[0], insecure), new KV(settings.pds[0], insecure)];
  const { members } = await call(etcd[0], 'MemberList', {});
  assert.deepEqual(members.map(m => m.clientURLs[0]), settings.pds.map(p => `http://${p}`));
  assert.ok(members.every(m => m.name && m.ID !== '0'));
  const safePoint = () => call(etcd[1], 'Range', { key: key('/tidb/store/gcworker/saved_safe_point') });
  assert.deepEqual((await safePoint()).kvs, []);
  const { timestamp } = await ask('GetMinTS', {});
  const target = String(value(timestamp));
  assert.equal((await ask('AdvanceTxnSafePoint', { target })).new_txn_safe_point, target);
  assert.deepEqual((await safePoint()).kvs.map(kv => kv.value.toString()), [target]);
  assert.deepEqual((await call(etcd[1], 'Range', { key: key('another') })).kvs, []);
  // Garbage collectors that don't know AdvanceTxnSafePoint move the safe point like this.
  const later = String(BigInt(target) + 1n);
  const put = (name, text) => ({ key: key(name), value: key(text) });
  const name = '/tidb/store/gcworker/saved_safe_point';
  await call(etcd[1], 'Put', put(name, later));
  await call(etcd[1], 'Put', put(name, target));
  assert.deepEqual((await safePoint()).kvs.map(kv => kv.value.toString()), [later]);
  assert.equal(await codeOf(etcd[1], 'Put', put(name, 'soon')), 3);
  assert.equal(await codeOf(etcd[1], 'Put', put(name, '18446744073709551615')), 9);
  assert.equal(await codeOf(etcd[1], 'Put', put(`/keyspaces/tidb/1${name}`, later)), 9);
  etcd.forEach(client => client.close());
});

test('the key-value store where client-go looks for other services', async () => {
  const storage = new MetaStorage(settings.pds[0], insecure);
  // Clients send this request without a header.
  const found = await call(storage, 'Get', { key: key('/ms/1/router/registry/'), range_end: key('/ms/1/router/registry0') });
  assert.deepEqual([found.header.cluster_id, found.kvs, found.count], [(await header()).cluster_id, [], '0']);
  const watch = storage.Watch({ key: key('resource_group/settings') });
  const seen = outcome(watch);
  const first = await Promise.race([seen, new Promise(resolve => setTimeout(resolve, 500, 'silence'))]);
  assert.equal(first, 'silence');
  watch.cancel();
  assert.deepEqual([(await seen).code, (await seen).messages], [1, []]);
  storage.close();
});

const get = async path => {
  const response = await fetch(path);
  return [response.status, await (response.headers.get('content-type')?.startsWith('application/json') ? response.json() : response.text())];
};

test('PD by HTTP', async () => {
  const page = path => get(`http://${settings.pds[0]}/pd/api/v1/${path}`);
  const read = async path => {
    const [status, json] = await page(path);
    assert.equal(status, 200, `${path}: ${JSON.stringify(json)}`);
    return json;
  };
  assert.match((await read('version')).version, /^v\d+\.\d+\.\d+$/);
  const { members, leader } = await read('members');
  assert.deepEqual(members.map(m => m.client_urls), settings.pds.map(p => [`http://${p}`]));
  assert.ok(members.some(m => m.member_id === leader.member_id));
  assert.deepEqual((await read('health')).map(m => m.health), [true, true, true]);
  assert.equal((await read('config')).replication['max-replicas'], 3);
  const { count, stores } = await read('stores');
  assert.deepEqual([count, stores.map(s => s.store.address).sort()], [3, settings.stores]);
  assert.deepEqual([...new Set(stores.map(s => s.store.state_name))], ['Up']);
  assert.equal((await read(`store/${stores[0].store.id}`)).store.address, stores[0].store.address);
  assert.deepEqual(await page('store/999'), [404, 'store 999 not found']);
  const ids = stores.map(s => s.store.id);
  const resolved = await read(`min-resolved-ts?scope=${ids.join()}`);
  assert.deepEqual([resolved.is_real_time, Object.keys(resolved.stores_min_resolved_ts).map(Number)], [true, ids]);
  assert.deepEqual(Object.keys((await read('min-resolved-ts?scope=cluster')).stores_min_resolved_ts).length, 3);
  for (const one of ['min-resolved-ts', `min-resolved-ts/${ids[0]}`]) {
    // The value becomes available only after the first request for it.
    let found;
    for (const end = Date.now() + 20000; !found?.min_resolved_ts && Date.now() < end; await new Promise(r => setTimeout(r, 100)))
      found = await read(one);
    assert.ok(found.min_resolved_ts > 4e17, JSON.stringify(found));
    assert.equal(found.stores_min_resolved_ts, undefined);
  }
  assert.equal((await page('min-resolved-ts?scope=1,x'))[0], 400);
  const { regions } = await read('regions');
  const { region } = await place('p3');
  const found = regions.find(r => r.id === Number(region.id));
  assert.deepEqual([found.start_key, found.end_key, found.peers.length], ['7032', '7034', 3]);
  for (const path of [`region/id/${region.id}`, 'region/key/p3', 'region/key/7033?format=hex'])
    assert.equal((await read(path)).id, found.id, path);
  assert.equal(await read('region/id/999999'), null);
  assert.equal((await page('region/key/p3?format=hex'))[0], 400);
});

// Sends a request to one of PD's pages. Returns the status and the JSON of the response.
async function http(method, path, body) {
  const response = await fetch(`http://${settings.pds[0]}/pd/api/v1/${path}`,
    { method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });
  const text = await response.text();
  return [response.status, text && JSON.parse(text)];
}

async function succeeds(method, path, body) {
  const [status, json] = await http(method, path, body);
  assert.equal(status, 200, `${method} ${path}: ${JSON.stringify(json)}`);
  return json;
}

async function fails(expected, why, method, path, body) {
  const [status, json] = await http(method, path, body);
  assert.ok(status === expected && why.test(json), `${method} ${path} ${JSON.stringify(body)}: ${status} ${JSON.stringify(json)}`);
}

async function until(what, condition) {
  for (const end = Date.now() + 60000; !await condition(); await new Promise(resolve => setTimeout(resolve, 20)))
    assert.ok(Date.now() < end, `timed out: ${what}`);
}

const show = path => succeeds('GET', path);
const storeIds = async () => (await show('stores')).stores.map(s => s.store.id);
const hex = text => key(text).toString('hex');

test('what pd-ctl asks about the cluster', async () => {
  await show('ping');
  const cluster = await (await fetch(`http://${settings.pds[1]}/pd/api/v1/cluster`)).text();
  assert.match(cluster, new RegExp(`"id": ${(await header()).cluster_id},\\s+"max_peer_count": 3`));
  assert.equal((await show('cluster/status')).is_initialized, true);
  assert.deepEqual(await show('leader'), (await show('members')).leader);
  assert.equal(`v${await show('config/cluster-version')}`, (await show('version')).version);
  const ids = await storeIds();
  await until('all stores have sent a heartbeat', async () => (await show('stores')).stores.every(s => s.status.capacity));
  const { status } = await show(`store/${ids[0]}`);
  for (const size of [status.capacity, status.available, status.used_size]) assert.match(size, /^[1-9][\d.]*([KMGT]i)?B$/);
  assert.ok(status.region_size >= status.region_count && status.leader_size >= status.leader_count && status.region_score > 0);
  assert.ok(Date.now() - Date.parse(status.start_ts) < 3600000 && /^\d+s$/.test(status.uptime), JSON.stringify(status));
  assert.deepEqual(Object.keys((await show('hotspot/stores'))['bytes-write-rate']).map(Number), ids);
});

test('service safe points by HTTP', async () => {
  const services = async () => (await show('gc/safepoint')).service_gc_safe_points;
  const { gc_state } = await ask('GetGCState', {});
  await ask('SetGCBarrier', { barrier_id: 'backup', barrier_ts: gc_state.txn_safe_point, ttl_seconds: 600 });
  const found = await services();
  assert.deepEqual([found[0].service_id, found[0].safe_point], ['gc_worker', Number(gc_state.txn_safe_point)]);
  assert.ok(Math.abs(found.find(s => s.service_id === 'backup').expired_at - Date.now() / 1000 - 600) < 60);
  assert.equal((await show('gc/safepoint')).gc_safe_point, Number(gc_state.gc_safe_point));
  await succeeds('DELETE', 'gc/safepoint/backup');
  assert.ok((await services()).every(s => s.service_id !== 'backup'));
  await fails(400, /gc_worker/, 'DELETE', 'gc/safepoint/gc_worker');
});

test('a parameter that is not supported is refused, and nothing changes', async () => {
  const [store] = await storeIds();
  const region = (await show('region/key/p3')).id;
  const state = () => Promise.all(['config', 'schedulers', 'config/rules', 'stores/limit', 'labels'].map(show));
  const before = await state();
  for (const path of ['ping', 'cluster', 'members', 'config', 'config/rules', 'stores', `store/${store}`, 'regions', 'operators', 'schedulers'])
    await fails(400, /this endpoint does not support nonsense/, 'GET', `${path}?nonsense=1`);
  for (const [name, path, body] of [
    ['ttlSecond', 'config?ttlSecond=5', { 'leader-schedule-limit': 1 }],
    ['remove-peer', 'config', { 'default-store-limit': { 'add-peer': 1, 'remove-peer': 1 } }],
    ['ttlSecond', 'stores/limit?ttlSecond=5', { rate: 1 }],
    ['force2', `store/${store}/label?force2`, { zone: 'z9' }],
    ['ranges', 'schedulers', { name: 'evict-leader-scheduler', store_id: store, ranges: ['a', 'b'] }],
    ['group', 'operators', { name: 'split-region', region_id: region, policy: 'usekey', keys: [hex('p3')], group: 'g' }],
    ['the body', `store/${store}/state?state=Up`, { force: true }],
  ]) await fails(400, new RegExp(`this endpoint does not support ${name}$`), 'POST', path, body);
  await fails(400, /there is no setting log.max-replicas/, 'POST', 'config', { 'log.max-replicas': 3 });
  await fails(400, /can't be turned off/, 'POST', 'config', { 'enable-placement-rules': 'false' });
  await succeeds('POST', 'config', { 'enable-placement-rules': 'true' });
  for (const [why, path] of [
    [/state must be 0/, 'stores?state=Tombstone'], [/state must be one of/, 'stores/check?state=asleep'], [/only type/, 'stores/limit?type=remove-peer'],
    [/only format/, 'region/key/a?format=raw'], [/only once/, 'regions/size?limit=1&limit=2'], [/limit must be/, 'regions/size?limit=x'],
    [/type must be/, `regions/store/${store}?type=witness`], [/kind must be/, 'operators?kind=x'], [/the id must be/, 'store/x'],
    [/does not support timestamp/, 'schedulers?status=paused&timestamp=true'],
  ]) await fails(400, why, 'GET', path);
  for (const [method, path] of [['POST', 'leader/resign'], ['DELETE', 'stores'], ['GET', 'hotspot/regions/read']])
    await fails(404, new RegExp(`${method} /pd/api/v1/${path} is not supported`), method, path);
  const post = async (body, headers) => (await fetch(`http://${settings.pds[0]}/pd/api/v1/config`, { method: 'POST', body, headers })).status;
  for (const body of ['{', '{"a":1,"a":2}', '{"\\ud800":1}']) assert.equal(await post(body), 400, body);
  assert.equal(await post('{"leader-schedule-limit":1}', { origin: 'http://example.com' }), 403);
  assert.deepEqual(await state(), before);
});

test('settings of PD by HTTP', async () => {
  const before = await show('config');
  assert.deepEqual(before.replication, { 'max-replicas': 3, 'location-labels': '', 'isolation-level': '' });
  const changed = { 'max-merge-region-size': 7, 'max-store-down-time': '48h', 'enable-remove-extra-replica': 'false', 'default-store-limit': { 'add-peer': 9 } };
  await succeeds('POST', 'config/schedule', changed);
  await succeeds('POST', 'config', { 'schedule.leader-schedule-limit': 6 });
  await succeeds('POST', 'config/replicate', { 'location-labels': 'zone,host' });
  await fails(400, /there is no setting nonsense/, 'POST', 'config', { nonsense: 1 });
  await fails(400, /many is not valid/, 'POST', 'config', { 'leader-schedule-limit': 'many' });
  await fails(400, /must be a string, a number/, 'POST', 'config', { 'region-schedule-limit': 1, 'leader-schedule-limit': null });
  for (const body of [{}, [], 'text']) await fails(400, /expected a JSON object/, 'POST', 'config', body);
  await fails(400, /expected a JSON object/, 'POST', 'config');
  const schedule = { ...before.schedule, ...changed, 'leader-schedule-limit': 6 };
  const replication = { ...before.replication, 'location-labels': 'zone,host' };
  assert.deepEqual([await show('config'), await show('config/schedule'), await show('config/replicate')], [{ schedule, replication }, schedule, replication]);
  for (const [given, shown] of [['1h30m', '90m'], ['30m0s', '30m'], ['1m0.5s', '60500ms']]) {
    await succeeds('POST', 'config', { 'max-store-down-time': given });
    assert.equal((await show('config/schedule'))['max-store-down-time'], shown);
  }
  await succeeds('POST', 'config', { ...before.schedule, ...before.replication });
  assert.deepEqual(await show('config'), before);
});

test('settings of stores by HTTP', async () => {
  const ids = await storeIds();
  const path = `store/${ids[0]}`;
  const limits = async () => {
    const found = await show('stores/limit');
    return ids.map(id => found[id]['add-peer']);
  };
  await succeeds('POST', `${path}/weight`, { leader: 2, region: 0.5 });
  await succeeds('POST', `${path}/label`, { zone: 'z1', rack: 'r1' });
  await succeeds('DELETE', `${path}/label`, 'rack');
  await succeeds('POST', `${path}/limit`, { rate: 40, type: 'add-peer' });
  await fails(400, /region must be a number/, 'POST', `${path}/weight`, { leader: 3, region: -1 });
  await fails(400, /zone must be a string/, 'POST', `${path}/label`, { zone: ['z2'] });
  await fails(400, /one by one/, 'POST', `${path}/label?force=true`, { host: 'h1' });
  await fails(400, /key of the label/, 'DELETE', `${path}/label`, { zone: 'z1' });
  await fails(400, /rate must be a number/, 'POST', `${path}/limit`, {});
  await fails(400, /only type of limit is add-peer/, 'POST', `${path}/limit`, { rate: 1, type: 'remove-peer' });
  await fails(400, /positive number/, 'POST', 'stores/limit', { rate: 0 });
  await fails(404, /no store has these labels/, 'POST', 'stores/limit', { rate: 1, labels: { zone: 'z2' } });
  const { store, status } = await show(path);
  assert.deepEqual([status.leader_weight, status.region_weight, store.labels], [2, 0.5, [{ key: 'zone', value: 'z1' }]]);
  assert.deepEqual(await show('labels'), [{ key: 'zone', value: 'z1' }]);
  for (const [query, found] of [['name=zone&value=', [ids[0]]], ['name=ZONE&value=z%5B12%5D', [ids[0]]], ['name=zone&value=z2', []]])
    assert.deepEqual((await show(`labels/stores?${query}`)).stores.map(s => s.store.id), found);
  await fails(400, /name must be a regular expression/, 'GET', 'labels/stores?name=(');
  assert.deepEqual(await limits(), [40, 1000, 1000]);
  await succeeds('POST', 'stores/limit', { rate: 20 });
  assert.deepEqual(await limits(), [20, 20, 20]);
  await succeeds('POST', 'stores/limit', { rate: 30, labels: { zone: 'z1' } });
  assert.deepEqual(await limits(), [30, 20, 20]);
  await succeeds('POST', `${path}/weight`, { leader: 1, region: 1 });
  for (const unknown of [0, 999999]) {
    for (const [page, body] of [['weight', { leader: 1, region: 1 }], ['label', { zone: 'z1' }], ['limit', { rate: 1 }], ['state?state=Up']])
      await fails(404, new RegExp(`store ${unknown}`), 'POST', `store/${unknown}/${page}`, body);
    await fails(404, /not found/, 'DELETE', `store/${unknown}`);
  }
});

test('lists of regions by HTTP', async () => {
  const { count } = await show('regions');
  assert.equal((await show(`regions/store/${(await storeIds())[0]}`)).count, count);
  for (const order of ['size', 'keys', 'writeflow', 'readflow', 'writequery', 'readquery', 'confver', 'version', 'key'])
    assert.equal((await show(`regions/${order}?limit=2`)).regions.length, 2);
  const keys = (await show('regions/keys')).regions.map(r => r.approximate_keys);
  assert.deepEqual(keys, keys.toSorted((a, b) => b - a));
  const all = (await show('regions')).regions.map(r => r.id);
  const listed = async path => (await show(path)).regions.map(r => r.id);
  const middle = await show('region/key/p3');
  const index = all.indexOf(middle.id);
  assert.equal(typeof middle.approximate_size, 'number');
  assert.deepEqual(await listed(`regions/sibling/${middle.id}`), [all[index - 1], all[index + 1]]);
  assert.deepEqual(await listed(`regions/sibling/${all[0]}`), [all[1]]);
  // pd-ctl escapes keys as in a query, even in a path.
  assert.equal((await show('region/key/p3%FF%2F+')).id, middle.id);
  assert.equal((await show('region/key/%FF')).id, all.at(-1));
  for (const query of ['key=p3%00&end_key=p3%FF', 'key=7033&format=hex&limit=1'])
    assert.deepEqual(await listed(`regions/key?${query}`), [middle.id]);
  assert.deepEqual([await listed('regions/key?key=&limit=-1'), await show('regions/range-holes')], [all, []]);
  const leads = `regions/store/${middle.leader.store_id}`;
  assert.ok((await listed(`${leads}?type=leader`)).includes(middle.id));
  assert.ok(!(await listed(`${leads}?type=follower`)).includes(middle.id));
  assert.deepEqual(await listed(`${leads}?type=learner`), []);
  assert.equal((await show('regions/check/down-peer')).count, 0);
  await fails(400, /unknown check nonsense: use one of miss-peer/, 'GET', 'regions/check/nonsense');
  for (const unknown of [0, 999999]) await fails(404, /not found/, 'GET', `regions/store/${unknown}`);
});

test('schedulers by HTTP', async () => {
  const [first, second] = await storeIds();
  await succeeds('POST', 'schedulers', { name: 'balance-leader-scheduler' });
  const before = await show('schedulers');
  const added = async () => (await show('schedulers')).filter(name => !before.includes(name)).sort();
  const evict = 'evict-leader-scheduler';
  await succeeds('POST', 'schedulers', { name: evict, store_id: first });
  await succeeds('POST', `scheduler-config/${evict}/config`, { name: evict, store_id: second });
  assert.deepEqual(await added(), [`${evict}-${first}`, `${evict}-${second}`].sort());
  await succeeds('DELETE', `scheduler-config/${evict}/delete/${first}`);
  assert.deepEqual(await added(), [`${evict}-${second}`]);
  assert.deepEqual(await show(`scheduler-config/${evict}/list`), { 'store-id-ranges': { [second]: [{ 'start-key': '', 'end-key': '' }] } });
  await succeeds('DELETE', `schedulers/${evict}`);
  await succeeds('POST', 'schedulers', { name: 'scatter-range-scheduler', start_key: 'p2', end_key: 'p%FF' });
  assert.deepEqual(await added(), ['scatter-range-scheduler-7032-70FF']);
  await succeeds('POST', 'schedulers', { name: 'scatter-range-scheduler', start_key: 'q', end_key: 'r', range_name: 'orders' });
  await fails(400, /another range has the name orders/, 'POST', 'schedulers', { name: 'scatter-range', start_key: 's', range_name: 'orders' });
  await succeeds('DELETE', 'schedulers/scatter-range-scheduler-7032-70FF');
  await succeeds('POST', 'schedulers/scatter-range-scheduler-orders', { delay: 600 });
  assert.deepEqual(await added(), ['scatter-range-scheduler-orders']);
  await succeeds('DELETE', 'schedulers/scatter-range-scheduler-orders');

  await succeeds('POST', 'schedulers/balance-leader-scheduler', { delay: 600 });
  for (const body of [{}, { delay: -1 }, { delay: 'long' }]) await fails(400, /delay must be/, 'POST', 'schedulers/balance-leader-scheduler', body);
  assert.deepEqual(await show('schedulers?status=paused'), ['balance-leader-scheduler']);
  assert.equal((await show('schedulers/diagnostic/balance-leader-scheduler')).status, 'paused');
  await succeeds('POST', 'schedulers/all', { delay: 0 });
  assert.deepEqual(await show('schedulers?status=paused'), []);

  await fails(400, /there is no scheduler nonsense/, 'POST', 'schedulers', { name: 'nonsense' });
  await fails(400, /needs a store/, 'POST', 'schedulers', { name: evict });
  await fails(400, /there is no store 999999/, 'POST', 'schedulers', { name: evict, store_id: 999999 });
  await fails(400, /only setting of a scheduler/, 'POST', 'scheduler-config/balance-leader-scheduler/config', { batch: 4 });
  await fails(400, /only status/, 'GET', 'schedulers?status=asleep');
  await fails(404, /not found/, 'POST', 'schedulers/nonsense', { delay: 1 });
  for (const name of ['all', `${evict}-${first}`]) await fails(404, /not found/, 'DELETE', `schedulers/${name}`);
  assert.deepEqual(await show('schedulers'), before);
  await succeeds('DELETE', 'schedulers/balance-leader-scheduler');
});

test('operators by HTTP', async () => {
  const ids = await storeIds();
  const regionOf = text => show(`region/key/${text}`);
  const add = async body => (await http('POST', 'operators', body))[0] === 200;
  const split = { name: 'split-region', region_id: (await regionOf('p3')).id, policy: 'usekey', keys: [hex('p3')] };
  await fails(400, /needs the policy usekey/, 'POST', 'operators', { ...split, policy: 'scan' });
  await fails(400, /not hexadecimal/, 'POST', 'operators', { ...split, keys: ['p3'] });
  await fails(400, /not inside region/, 'POST', 'operators', { ...split, keys: [hex('p5')] });
  await fails(404, /region 999999 not found/, 'POST', 'operators', { ...split, region_id: 999999 });
  await succeeds('POST', 'operators', split);
  const { id, start_key } = await regionOf('p3');
  assert.equal(start_key, hex('p3'));

  await until('the region is scattered', () => add({ name: 'scatter-region', region_id: id }));
  await until('the scattering has ended', async () => (await show('operators')).every(o => o.region_id !== id));
  const { leader } = await regionOf('p3');
  const other = ids.find(store => store !== leader.store_id);
  await until('the transfer has begun', () => add({ name: 'transfer-leader', region_id: id, to_store_id: other }));
  await until('the transfer has ended', async () => (await show(`operators/${id}`)).status === 'SUCCESS');
  assert.equal((await regionOf('p3')).leader.store_id, other);
  // A transfer may end before its cancellation arrives, so both are repeated until one is cancelled.
  let round = 0;
  await until('an operator is cancelled', async () =>
    await add({ name: 'transfer-leader', region_id: id, to_store_id: ids[round++ % 3] }) && (await http('DELETE', `operators/${id}`))[0] === 200);
  assert.ok((await show('operators/records')).some(o => o.region_id === id && o.status === 'CANCEL'));
  const seconds = Math.floor(Date.now() / 1000);
  assert.ok((await show(`operators/records?from=${seconds - 600}`)).length > 0);
  assert.deepEqual([await show(`operators/records?from=${seconds + 600}`), await show('operators?kind=region')], [[], []]);

  await fails(400, /already has a peer/, 'POST', 'operators', { name: 'transfer-peer', region_id: id, from_store_id: ids[0], to_store_id: ids[1] });
  await fails(400, /store 999999/, 'POST', 'operators', { name: 'transfer-leader', region_id: id, to_store_id: 999999 });
  await fails(400, /to_store_id must be/, 'POST', 'operators', { name: 'transfer-leader', region_id: id });
  for (const body of [{ name: 'nonsense' }, []]) await fails(400, /name must be/, 'POST', 'operators', body);
  await fails(404, /region 999999 not found/, 'POST', 'operators', { name: 'scatter-region', region_id: 999999 });
  for (const unknown of [0, 999999]) {
    await fails(404, /no operator/, 'GET', `operators/${unknown}`);
    await fails(404, /no running operator/, 'DELETE', `operators/${unknown}`);
  }

  const target = (await regionOf('p2')).id;
  await until('the merge has begun', () => add({ name: 'merge-region', source_region_id: id, target_region_id: target }));
  await until('the merge has ended', async () => (await regionOf('p3'))?.id === target);
});

test('placement rules by HTTP', async () => {
  const rule = {
    group_id: 'pd', id: 'some', start_key: hex('p2'), end_key: hex('p4'), role: 'voter', count: 3, index: 1, override: true,
    label_constraints: [{ key: 'disk', op: 'notIn', values: ['tape'] }],
  };
  const names = async () => (await show('config/rules/group/pd')).map(r => r.id);
  await succeeds('POST', 'config/rule', rule);
  assert.deepEqual(await show('config/rule/pd/some'), rule);
  // pd-ctl saves all the rules that it has loaded, the default rule too.
  const loaded = (await show('config/rules')).map(r => ({ ...r, action: 'add', is_witness: false }));
  await succeeds('POST', 'config/rules/batch', [...loaded, { ...rule, count: 0, action: 'del', delete_by_id_prefix: false }, { ...rule, id: 'other' }]);
  assert.deepEqual(await names(), ['default', 'other']);
  await succeeds('DELETE', 'config/rule/pd/other');

  for (const [why, change] of [
    [/role must be/, { role: 'witness' }], [/only 1 leader/, { role: 'leader' }], [/not hexadecimal/, { start_key: 'xyz' }],
    [/count must be/, { count: -1 }], [/only 3/, { count: 4 }], [/op must be/, { label_constraints: [{ key: 'disk', op: 'like' }] }],
    [/not one of the rule's location labels/, { isolation_level: 'zone' }], [/takes 6 stores/, { override: false }],
    [/does not support except/, { label_constraints: [{ key: 'disk', op: 'notExists', except: 1 }] }], [/no rule for a leader or for voters/, { id: 'default' }],
  ]) await fails(400, why, 'POST', 'config/rule', { ...rule, ...change });
  await fails(400, /list of rules/, 'POST', 'config/rules/batch', rule);
  await fails(400, /action must be/, 'POST', 'config/rules/batch', [rule, { ...rule, action: 'move' }]);
  for (const method of ['GET', 'DELETE']) {
    for (const path of ['pd/other', 'tiflash/default']) await fails(404, /there is no placement rule/, method, `config/rule/${path}`);
  }
  assert.deepEqual([await names(), await show('config/rules/group/tiflash')], [['default'], []]);
});

test('a bundle of rules overrides the groups before it', async () => {
  const range = { group_id: 'app', start_key: hex('p2'), end_key: hex('p4') };
  const rules = [{ ...range, id: 'a', role: 'leader', count: 1 }, { ...range, id: 'b', role: 'follower', count: 2, location_labels: ['zone'] }];
  const bundle = { group_id: 'app', group_index: 5, group_override: true, rules };
  const ofKey = async key => (await show(`config/rules/key/${hex(key)}`)).map(r => r.id);
  await succeeds('POST', 'config/placement-rule/app', bundle);
  assert.deepEqual(await show('config/rule_group/app'), { id: 'app', index: 5, override: true });
  assert.deepEqual((await show('config/placement-rule/app')).rules.map(r => r.role), ['leader', 'follower']);
  assert.deepEqual([await ofKey('p3'), await ofKey('p4')], [['a', 'b'], ['default']]);
  await succeeds('DELETE', 'config/placement-rule/app');
  assert.deepEqual(await ofKey('p3'), ['default']);
});

test('the status port of a store', async () => {
  for (const address of settings.statuses) {
    assert.equal((await get(`http://${address}/status`))[0], 200);
    const [, config] = await get(`http://${address}/config`);
    assert.deepEqual([config.storage['api-version'], config.storage['enable-ttl']], [1, false]);
    assert.deepEqual(config['pessimistic-txn'], { 'in-memory': true, 'wait-for-lock-timeout': '1s' });
    assert.match((await get(`http://${address}/metrics`))[1], /^tikv_store_open\{/m);
  }
});

// This comes last, because PD may take the member of the store's node away, which restarts that node.
test('removal of a store by HTTP', async () => {
  const path = `store/${(await storeIds())[2]}`;
  const state = async () => (await show(path)).store.state_name;
  await fails(400, /Add one first/, 'DELETE', path);
  await fails(400, /is alive/, 'DELETE', `${path}?force=true`);
  // Without operators for replicas, the regions stay as they are and the removal doesn't end.
  await succeeds('POST', 'config', { 'replica-schedule-limit': 0, 'region-schedule-limit': 0, 'max-replicas': 2 });
  await succeeds('DELETE', path);
  assert.equal(await state(), 'Offline');
  const queries = ['?state=0', '?state=1', '?state=2', '?state=0&state=1', '/check?state=Offline', '/check?state=up', '/check?state=Down'];
  assert.deepEqual(await Promise.all(queries.map(async query => (await show(`stores${query}`)).count)), [2, 1, 0, 3, 1, 2, 0]);
  assert.ok((await show('regions/check/offline-peer')).count > 0);
  await fails(400, /only state that can be set is Up/, 'POST', `${path}/state?state=Tombstone`);
  await succeeds('POST', `${path}/state?state=Up`);
  assert.equal(await state(), 'Up');
  await succeeds('POST', 'config', { 'max-replicas': 3, 'replica-schedule-limit': '', 'region-schedule-limit': '' });
  await until('all regions have three peers', async () => (await show('regions/check/miss-peer')).count === 0);
});

run(close);
