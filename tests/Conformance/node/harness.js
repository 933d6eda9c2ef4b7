// Runs cases one after the other. Prints the outcome of each, and then how many failed.
'use strict';

const grpc = require('@grpc/grpc-js');
const loader = require('@grpc/proto-loader');

const options = { keepCase: true, defaults: true, longs: String, enums: String, oneofs: true, includeDirs: [__dirname] };
const cases = [];

module.exports = {
  grpc, loader, options,

  load: file => grpc.loadPackageDefinition(loader.loadSync(file, options)),

  test: (name, body) => cases.push({ name, body }),

  // Returns the outcome of any kind of call: its messages, the metadata before and after them, and its status.
  outcome(call, messages) {
    const seen = { messages: messages ?? [], code: null };
    return new Promise(resolve => {
      call.on('metadata', metadata => { seen.metadata = metadata; });
      call.on('status', status => {
        Object.assign(seen, { code: status.code, details: status.details, trailers: status.metadata });
        resolve(seen);
      });
      if (!messages) {
        call.on('data', message => seen.messages.push(message));
        call.on('error', () => { });
      }
    });
  },

  async run(close) {
    let failed = 0;
    for (const { name, body } of cases) {
      try {
        await body();
        console.log(`ok: ${name}`);
      } catch (error) {
        failed++;
        console.log(`FAILED: ${name}\n${error.stack ?? error}`);
      }
    }
    console.log(`${failed} failed`);
    close();
  },
};
