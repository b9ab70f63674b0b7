// The ways to load the packed package into a worker process, and to connect. Each worker runs one job and must then exit by itself.
'use strict';
const assert = require('node:assert/strict');
const { execFile, execFileSync } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const net = require('node:net');
const os = require('node:os');
const path = require('node:path');
const { pipeline } = require('node:stream');
const { test } = require('node:test');
const tls = require('node:tls');
const { promisify } = require('node:util');
const { buildSync } = require('esbuild');
const { BROKER, LIMIT_MS, until, withScene } = require('./scene.cjs');

const IMPORT = '--import=harbinger-worker/register';
const REQUIRE = '--require=harbinger-worker/register';
const COMMON_JS = "const { connect, credentials } = require('amqplib');";
const ES_MODULE = "import { connect } from 'amqplib';";

// The package is installed in `root` and amqplib in `app` below it, where the package cannot resolve it.
const root = fs.mkdtempSync(path.join(os.tmpdir(), 'harbinger-node.'));
const app = `${root}/app`;
process.on('exit', () => fs.rmSync(root, { recursive: true }));
execFileSync(`${__dirname}/../../../scripts/lib/npm`, ['install', '--offline', '--install-links', '--no-audit', '--prefix', root,
  path.join(__dirname, '../../../deploy/clients/node')]);
copyAmqplib('amqplib');

function copyAmqplib(name) {
  fs.cpSync(`${process.env.NODE_PATH}/amqplib`, `${app}/node_modules/${name}`, { recursive: true });
}

function worker(file, header, { options = '{}', connected = '' } = {}) {
  fs.writeFileSync(`${app}/${file}`, `${header}
    connect(process.env.BROKER, ${options}).then(async (connection) => {
      ${connected}
      const channel = await connection.createChannel();
      await channel.consume(process.env.QUEUE, async (message) => {
        console.log(message.fields.routingKey);
        channel.ack(message);
        await channel.close();
        await connection.close();
      });
    });`);
  return file;
}

function bundle(external) {
  const entry = worker('entry.mjs', `import 'harbinger-worker/register'; ${ES_MODULE}`);
  buildSync({ entryPoints: [`${app}/${entry}`], outfile: `${app}/bundle.cjs`, bundle: true, minify: true, platform: 'node', external });
  return 'bundle.cjs';
}

/** Runs the worker with one job in `source`, and returns its stderr. */
async function run(s, source, args, variables) {
  await s.send(source, 'job');
  const settings = { HARBINGER_WORKER_QUEUES: `${s.queue}=${s.work}`, HARBINGER_WORKER_REPORTS: s.exchange };
  const env = { BROKER, QUEUE: s.queue, ...settings, ...variables };
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { cwd: app, env, timeout: LIMIT_MS });
  assert.equal(stdout, `${s.queue}\n`);
  return stderr;
}

const joins = (args, variables) => withScene(async (s) => {
  assert.equal(await run(s, s.work, args, variables), '');
  await until(() => s.reports.length > 0);
  assert.deepEqual(s.reports.map(({ id }) => id), ['job']);
});

const onlyWarns = (args, cause) => withScene(async (s) => {
  assert.match(await run(s, s.queue, args), new RegExp(`^harbinger-worker: .*${s.queue}.*${cause}.*\n$`));
});

function relay(client) {
  const { hostname, port } = new URL(BROKER);
  pipeline(client, net.connect(port, hostname), client, () => {});
}

async function listen(context, server) {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.after(() => { server.close(); });
  return Object.assign(new URL(BROKER), { port: server.address().port });
}

for (const flag of [IMPORT, REQUIRE]) {
  test(`${flag} serves CommonJS`, () => joins([flag, worker('worker.cjs', COMMON_JS)]));
  test(`${flag} in NODE_OPTIONS serves an ES module`, () => joins([worker('worker.mjs', ES_MODULE)], { NODE_OPTIONS: flag }));
}

test('--require serves a worker that a hook of require compiles, as ts-node does', () => {
  fs.writeFileSync(`${app}/hook.cjs`, `require.extensions['.ts'] = (module, file) => (
    module._compile(require('node:fs').readFileSync(file, 'utf8').replace(': string', ''), file));`);
  return joins([REQUIRE, '--require=./hook.cjs', worker('worker.ts', `${COMMON_JS} let typed: string;`)]);
});

test("--require finds the variables that PM2's cluster mode has not yet unpacked", () => withScene(async (s) => {
  const packed = JSON.stringify({ HARBINGER_WORKER_QUEUES: `${s.queue}=${s.work}`, HARBINGER_WORKER_PREFETCH: 1 });
  assert.equal(await run(s, s.work, [REQUIRE, worker('worker.cjs', COMMON_JS)], { HARBINGER_WORKER_QUEUES: '', pm2_env: packed }), '');
}));

test('the wait for a listed queue does not keep the process alive', () => withScene(async (s) => {
  // A timer that did would end with its warning.
  assert.equal(await run(s, s.queue, [REQUIRE, worker('worker.cjs', COMMON_JS)], { HARBINGER_WORKER_QUEUES: 'mistyped' }), '');
}));

test('instrument() may follow the import of amqplib', () => (
  joins([worker('worker.mjs', `${ES_MODULE} import { instrument } from 'harbinger-worker'; instrument();`)])));

test('instrument() takes an array of queues, but no second argument', () => joins([worker('worker.cjs', `${COMMON_JS}
  const { instrument } = require('harbinger-worker');
  const queues = [process.env.HARBINGER_WORKER_QUEUES];
  delete process.env.HARBINGER_WORKER_QUEUES;
  require('node:assert').throws(() => instrument(queues, { prefetch: 1 }), /one argument/);
  instrument(queues);`)]));

test('two copies of the package act as one', () => {
  fs.cpSync(`${root}/node_modules/harbinger-worker`, `${root}/node_modules/second`, { recursive: true });
  return joins([IMPORT, worker('worker.cjs', `${COMMON_JS} require('second/register');`)]);
});

test("amqplib's own recovery is served", () => joins([IMPORT, worker('worker.cjs', COMMON_JS, { options: '{ recovery: true }' })]));

test('a bundle works if amqplib is external', () => joins([bundle(['amqplib'])]));

test('a bundled amqplib gets a warning', () => onlyWarns([bundle([])], 'bundler'));

test('instrument() after connect() gets a warning', () => (
  onlyWarns([worker('worker.cjs', COMMON_JS, { connected: "require('harbinger-worker').instrument();" })], 'before instrument')));

for (const [name, file, from, to] of [
  ['internals', 'lib/channel.js', /dispatchMessage/g, 'dispatch'],
  ['versions', 'package.json', /"version": "\d+/, '"version": "99'],
]) {
  test(`unknown ${name} get a warning`, () => {
    copyAmqplib(name);
    const changed = `${app}/node_modules/${name}/${file}`;
    fs.writeFileSync(changed, fs.readFileSync(changed, 'utf8').replace(from, to));
    return onlyWarns([IMPORT, worker('worker.cjs', COMMON_JS.replace('amqplib', name))], 'not recognised');
  });
}

test("the second connection has the worker's authority, client certificate and credentials", async (context) => {
  const pem = execFileSync('openssl', ['req', '-x509', '-newkey', 'ed25519', '-nodes', '-subj', '/CN=broker', '-keyout', '-'],
    { encoding: 'utf8', stdio: 'pipe' });
  const identity = { ca: pem, cert: pem, key: pem };
  const url = await listen(context, tls.createServer({ ...identity, requestCert: true }, relay));
  const options = `{ ...${JSON.stringify(identity)}, servername: 'broker', credentials: credentials.amqplain('guest', 'guest') }`;
  await joins([IMPORT, worker('worker.cjs', COMMON_JS, { options })], { BROKER: `amqps://wrong:wrong@${url.host}${url.pathname}` });
});

test('the second connection logs in with the renewed secret', () => withScene(async (s) => {
  // RabbitMQ's own user database ignores the update, so the new secret shows as a refused login.
  const connected = "await connection.updateSecret(Buffer.from('renewed'), 'expiry');";
  const stderr = await run(s, s.work, [IMPORT, worker('worker.cjs', COMMON_JS, { connected })]);
  assert.match(stderr, /ACCESS.REFUSED/);
  assert.doesNotMatch(stderr, /renewed/);
}));

for (const [name, treat] of Object.entries({ refused: (client) => client.destroy(), silent: (client) => client.resume() })) {
  test(`a ${name} second connection costs only the reports`, (context) => withScene(async (s) => {
    let connections = 0;
    const url = await listen(context, net.createServer((client) => (connections++ === 0 ? relay(client) : treat(client))));
    const stderr = await run(s, s.work, [IMPORT, worker('worker.cjs', COMMON_JS)], { BROKER: url.href });
    assert.match(stderr, new RegExp(`^harbinger-worker: .*${s.exchange}.*\n$`));
  }));
}
