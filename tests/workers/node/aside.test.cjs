// Plays tests/workers/aside_events.txt against the package.
'use strict';
const assert = require('node:assert/strict');
const { readFileSync } = require('node:fs');
const { test } = require('node:test');
const { Aside } = require('../../../deploy/clients/node/lib/aside.js');

function newPlayer() {
  const [aside, candidates] = [new Aside(), new Map()];
  return {
    deliver(now, tag, id, priority, ...facts) {
      const pairs = facts.filter((fact) => fact.includes('=')).map((fact) => fact.split('='));
      const headers = Object.fromEntries(pairs.map(([name, value]) => [name, /^\d+$/.test(value) ? Number(value) : value]));
      const fields = { deliveryTag: Number(tag), consumerTag: 'twin', redelivered: facts.includes('again') };
      const properties = { priority: Number(priority), headers: { ...headers, 'x-harbinger-id': id } };
      const job = aside.noteArrival({ fields, properties }, now, facts.includes('short'));
      candidates.set(tag, job);
      return job && aside.addUnseen(job, now) ? 'aside' : 'shown';
    },
    requeue: (now, tag) => (candidates.get(tag) && aside.addFailed(candidates.get(tag), now, false) ? 'aside' : 'passed'),
    reject: (now, tag) => (candidates.get(tag) && aside.addFailed(candidates.get(tag), now, true) ? 'aside' : 'passed'),
    rejections: () => aside.takeRejections().join(' ') || 'none',
    due: (now) => aside.takeDue(now).join(' ') || 'none',
    cancel: () => aside.takeAll().join(' ') || 'none',
    ask: (now) => (aside.beginCount(now) ? 'yes' : 'no'),
    count: (now, answer) => aside.endCount(answer === 'refused' ? Infinity : Number(answer), now),
  };
}

function expand(words) {
  if (!words[0]?.includes('..')) return [words];
  const [first, last] = words[0].split('..').map(Number);
  return Array.from({ length: last - first + 1 }, (_, index) => [String(first + index), ...words.slice(1)]);
}

test('each event has its result', () => {
  let player;
  readFileSync(`${__dirname}/../aside_events.txt`, 'utf8').split('\n').forEach((line, index) => {
    if (line.startsWith('case ')) {
      player = newPlayer();
    } else if (line && !line.startsWith('#')) {
      const [event, result] = line.split(' -> ');
      const [now, name, ...words] = event.split(' ');
      for (const each of expand(words)) assert.equal(player[name](Number(now), ...each), result, `line ${index + 1}, ${line}`);
    }
  });
});
