// Sends requests to a cluster as TiKV's clients do. The program's argument contains the ports of a playground of three stores.
'use strict';

const assert = require('node:assert/strict');
const { grpc, load } = require('./harness.js');

const settings = JSON.parse(process.argv[2]);
const { PD } = load('pdpb.proto').pdpb;
const { Tikv } = load('tikvpb.proto').tikvpb;
const insecure = grpc.credentials.createInsecure();
const unlimited = { 'grpc.max_receive_message_length': -1, 'grpc.max_send_message_length': -1 };
// Connects to any PD node, and to the next one when the connection is lost.
const pd = new PD(`ipv4:${settings.pds.join(',')}`, insecure, { ...unlimited, 'grpc.enable_http_proxy': 0 }); // no_proxy can't match a list
const clients = new Map();
const store = address => {
  if (!clients.has(address)) clients.set(address, new Tikv(address, insecure, unlimited));
  return clients.get(address);
};

// Returns the response. If the call fails, the promise is rejected with an error that has the status code.
const call = (client, method, request) => new Promise((resolve, reject) =>
  client[method](request, { deadline: Date.now() + 20000 }, (error, reply) => error ? reject(error) : resolve(reply)));
const codeOf = (client, method, request) => call(client, method, request).then(() => 0, error => error.code);

let clusterId;
async function header() {
  clusterId ??= (await call(pd, 'GetMembers', {})).header.cluster_id;
  return { cluster_id: clusterId };
}
const ask = async (method, request) => call(pd, method, { header: await header(), ...request });
const key = text => Buffer.from(text);

// Repeats the request until the response has the field. PD's node may have ended, so that PD is moving to another one.
async function patiently(method, request, field) {
  for (const end = Date.now() + 60000; ;) {
    const found = await ask(method, request).catch(error => ({ error }));
    if (found[field]) return found;
    assert.ok(Date.now() < end, JSON.stringify(found));
    await new Promise(resolve => setTimeout(resolve, 100));
  }
}
const locate = regionKey => patiently('GetRegion', { region_key: regionKey }, 'region');
const addressOf = async storeId => (await patiently('GetStore', { store_id: storeId }, 'store')).store.address;

// Finds the region of a key, its leader, and the leader's address, as clients do.
async function place(rawKey) {
  const { region, leader } = await locate(key(rawKey));
  assert.ok(region.peers.some(p => p.id === leader.id && p.store_id === leader.store_id));
  return { region, leader, address: await addressOf(leader.store_id),
    context: { region_id: region.id, region_epoch: region.region_epoch, peer: leader, api_version: 'V1' } };
}

// Sends a request to a region's leader. Follows region errors, as clients do, until the leader has responded.
async function raw(method, request, at) {
  for (const end = Date.now() + 60000; ;) {
    const { address, context } = await place(at ?? (request.key ?? request.start_key ?? '').toString());
    const reply = await call(store(address), method, { context, ...request });
    if (!reply.region_error) return reply;
    assert.ok(Date.now() < end, JSON.stringify(reply.region_error));
    await new Promise(resolve => setTimeout(resolve, 50));
  }
}

module.exports = {
  settings, insecure, pd, store, call, codeOf, header, addressOf, ask, key, locate, place, raw,

  close() {
    pd.close();
    clients.forEach(client => client.close());
  },
};
