// The entry point for `node --import harbinger-worker/register` and `node --require harbinger-worker/register`.
'use strict';

require('./index.js').instrument();
