// The entry point for `node --require harbinger-worker/register`, and for `--import`.
'use strict';

/** In its cluster mode, PM2 passes an application's variables as JSON, and unpacks them only after Node has loaded this file. */
function unpackPm2Variables() {
  let variables;
  try {
    variables = Object.entries(JSON.parse(process.env.pm2_env ?? '{}'));
  } catch {
    return; // something else uses that name
  }
  for (const [name, value] of variables) {
    if (name.startsWith('HARBINGER_WORKER_')) process.env[name] = String(value);
  }
}

unpackPm2Variables();
require('./index.js').instrument();
