'use strict';
const assert = require('node:assert/strict');
const { spawnSync } = require('node:child_process');
const path = require('node:path');
const { test } = require('node:test');

const PACKAGE = 'deploy/clients/node';

function check(tool, ...args) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [`${process.env.NODE_PATH}/.bin/${tool}`, ...args],
    { cwd: path.join(__dirname, '../../..'), encoding: 'utf8' });
  assert.equal(status, 0, stdout + stderr);
}

test('eslint accepts the package and its tests', () => {
  check('eslint', '--max-warnings=0', `--config=${__dirname}/eslint.config.cjs`, PACKAGE, __dirname);
});

test("tsc accepts the package's types, with the API of Node 26", () => {
  check('tsc', '--allowJs', '--checkJs', '--noEmit', '--strict', '--target', 'es2025', '--lib', 'es2025', '--module', 'nodenext',
    '--typeRoots', `${process.env.NODE_PATH}/@types`, '--types', 'node', `${PACKAGE}/index.js`, `${PACKAGE}/register.js`);
});
