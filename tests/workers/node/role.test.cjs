// Plays tests/workers/role_events.txt against the package.
'use strict';
const assert = require('node:assert/strict');
const { readFileSync } = require('node:fs');
const { test } = require('node:test');
const { Role } = require('../../../deploy/clients/node/lib/role.js');

const EVENTS = {
  answer: (role, now, marker, jobs) => (
    role.note({ isMarkerOpen: marker === 'open', nReady: jobs === 'refused' ? undefined : Number(jobs) }, now)),
  look() {},
  lose: (role) => role.lose(),
};

test('each event has its role', () => {
  let role;
  readFileSync(`${__dirname}/../role_events.txt`, 'utf8').split('\n').forEach((line, index) => {
    if (line.startsWith('case ')) {
      role = new Role();
    } else if (line && !line.startsWith('#')) {
      const [event, result] = line.split(' -> ');
      const [times, name, ...words] = event.split(' ');
      const [first, last = first] = times.split('..').map(Number);
      for (let now = first; now <= last; now += 1000) {
        EVENTS[name](role, now, ...words);
        assert.equal(role.isShort(now) ? 'short' : 'ordinary', result, `line ${index + 1} at ${now}`);
      }
    }
  });
});
