// Requests to the daemon. Paths are relative, so the page also works under a reverse proxy's prefix.

const TOKEN = "harbinger.token";
const TIMEOUT_MS = 10000;

export class Refusal extends Error {
  /** @param {number} status */
  constructor(status) {
    super(`status ${status}`);
    this.status = status;
  }
}

export function hasToken() {
  return sessionStorage.getItem(TOKEN) !== null;
}

/**
 * A header holds bytes, so the token is kept as one character for each byte of its UTF-8.
 * @param {string} token
 */
export function setToken(token) {
  sessionStorage.setItem(TOKEN, String.fromCharCode(...new TextEncoder().encode(token)));
}

/**
 * The query that names a queue. It also identifies the queue in the page's address and in maps.
 * URLSearchParams would write a space as a plus, which the daemon takes literally.
 * @param {QueueName} name
 */
export function queryOf({ vhost, queue }) {
  return `vhost=${encodeURIComponent(vhost)}&queue=${encodeURIComponent(queue)}`;
}

/**
 * Throws a Refusal if the status is not 200.
 * @param {string} path
 */
export async function get(path) {
  const headers = new Headers(hasToken() ? { Authorization: `Bearer ${sessionStorage.getItem(TOKEN)}` } : {});
  const limit = new AbortController();
  const timer = setTimeout(() => limit.abort(), TIMEOUT_MS);
  try {
    const response = await fetch(path, { headers, signal: limit.signal });
    if (!response.ok) throw new Refusal(response.status);
    return await response.json();
  } finally {
    clearTimeout(timer);
  }
}
