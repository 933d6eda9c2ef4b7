// Runs a playground for one program. Each store is a separate process, so that the program can stop, kill and restart it.
'use strict';

const { spawn } = require('node:child_process');
const { once } = require('node:events');
const readline = require('node:readline');

module.exports = class Playground {
  #process;
  #pids = new Map();
  #watchers = new Set();

  // Starts the playground, and returns when it serves clients. The command contains the program and its arguments.
  static async start(command) {
    const playground = new Playground();
    playground.#process = spawn(command[0], command.slice(1), { stdio: ['pipe', 'pipe', 'pipe'] });
    const ready = playground.#line(/^ready in /);
    const described = playground.#line(/^processes: /);
    for (const output of [playground.#process.stdout, playground.#process.stderr])
      readline.createInterface({ input: output }).on('line', line => playground.#seen(line));
    playground.#process.once('exit', status => playground.#watchers.forEach(w =>
      w.reject(new Error(`the playground ended with status ${status} before it said ${w.pattern}`))));
    await Promise.all([ready, described]);
    return playground;
  }

  // Stops a store properly: it transfers its leaderships first.
  stop = number => this.#tell(`stop ${number}`, `node ${number} is stopped`);

  startAgain = number => this.#tell(`start ${number}`, `node ${number} is running`);

  async kill(number) {
    const ended = this.#line(new RegExp(`^node ${number} .* ended`));
    process.kill(this.#pids.get(String(number)), 'SIGKILL');
    await ended;
  }

  async end() {
    this.#process.kill('SIGTERM');
    await once(this.#process, 'exit');
  }

  #tell(command, answer) {
    const seen = this.#line(new RegExp(`^${answer}`));
    this.#process.stdin.write(`${command}\n`);
    return seen;
  }

  #line(pattern) {
    return new Promise((resolve, reject) => this.#watchers.add({ pattern, resolve, reject }));
  }

  #seen(line) {
    for (const [, store, pid] of line.matchAll(/node (\d+) is (?:running \()?process (\d+)/g)) this.#pids.set(store, Number(pid));
    for (const watcher of this.#watchers) {
      if (!watcher.pattern.test(line)) continue;
      this.#watchers.delete(watcher);
      watcher.resolve(line);
    }
  }
};
