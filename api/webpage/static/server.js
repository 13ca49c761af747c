// Requests to the server. A session is a cookie together with a key, which is stored for this host and port only.

const keyName = 'mainstay-page-key';

export const hasKey = () => localStorage.getItem(keyName) !== null;

// ask returns the server's response. If the server refuses, it throws an Error with the HTTP status.
export async function ask(path, options = {}) {
  const headers = {...options.headers, 'Mainstay-Page-Key': localStorage.getItem(keyName) ?? ''};
  const response = await fetch(path, {...options, headers, cache: 'no-store'});
  if (response.ok || response.status === 304) return response;
  const status = await response.json().catch(() => ({}));
  const error = new Error(status.message ?? `the server answered with status ${response.status}`);
  error.status = response.status;
  throw error;
}

export async function signIn(link) {
  const headers = {'Content-Type': 'application/json'};
  const response = await ask('session', {method: 'POST', headers, body: JSON.stringify({link})});
  localStorage.setItem(keyName, (await response.json()).key);
}

export async function signOut() {
  await ask('session', {method: 'DELETE'});
  localStorage.removeItem(keyName);
}

export const pause = milliseconds => new Promise(resolve => setTimeout(resolve, milliseconds));
