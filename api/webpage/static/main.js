// Signs in, follows the cluster, and shows the view that the address names.
import {commitsView, commitView, phaseOf} from './commits.js';
import {h, update} from './dom.js';
import {followLog, logsView} from './logs.js';
import {count, failing, heading, link, note} from './parts.js';
import {ask, hasKey, pause, signIn, signOut, whenVisible} from './server.js';
import {nodesView, workloadsView} from './workloads.js';

const state = {
  overview: null,
  signedOut: null, // why nobody is signed in
  trouble: '', // why the overview may be out of date
  rightsChanged: false,
  details: null, // of the commit that is shown
  logEnd: '',
  filter: '',
  open: new Set(), // the keys of expanded rows
  pages: new Map(), // how often each list was extended
};
const find = selector => document.querySelector(selector);
let following = new AbortController(); // stops the requests for the overview
let viewing = new AbortController(); // stops the requests of the current view

function route() {
  try {
    const [view, ...path] = location.hash.split('/').slice(1).map(decodeURIComponent);
    if (['commits', 'workloads', 'nodes'].includes(view) || view === 'logs' && path.length >= 2) return [view, path];
  } catch {
    // An address that cannot be decoded leads to the first view.
  }
  return [state.overview?.seesCommits ? 'commits' : 'workloads', []];
}

function content() {
  if (state.signedOut !== null) return signInView();
  if (!state.overview) return note('Loading…');
  const [view, path] = route();
  if (view === 'logs') return logsView(state, ...path);
  if (view === 'commits') return path[0] ? commitView(state, path[0]) : commitsView(state);
  return view === 'nodes' ? nodesView(state) : workloadsView(state);
}

const signInView = () => h('div', {class: 'card welcome'},
  heading('Sign in'),
  state.signedOut && h('p', {}, state.signedOut[0].toUpperCase() + state.signedOut.slice(1) + '.'),
  h('p', {}, 'Run this command in a terminal, and open the link that it prints:'),
  h('pre', {}, 'mainstay open'));

function tab(view, name, items) {
  const broken = items?.filter(item => item.health === failing).length;
  return h('a', {href: link(view), 'aria-current': route()[0] === view && 'page'}, name,
    broken > 0 && h('span', {class: 'badge failing'}, broken, h('span', {class: 'unseen'}, ' failing')));
}

function render() {
  const {overview, trouble} = state;
  const focused = document.activeElement;
  update(find('nav'), overview && [
    tab('commits', 'Commits'), tab('workloads', 'Workloads', overview.workloads), tab('nodes', 'Nodes', overview.nodes),
  ]);
  update(find('#account'), overview && [
    h('span', {class: trouble ? 'badge failing' : 'badge healthy'}, trouble ? 'Offline' : 'Live'),
    h('span', {class: 'user'}, overview.user),
    h('button', {'data-action': 'signOut'}, 'Sign out'),
  ]);
  update(find('#alert'), trouble);
  update(find('main'), content());
  update(find('#news'), overview && news(overview));
  document.title = [find('h1')?.textContent, 'Mainstay'].filter(Boolean).join(' · ');
  if (focused !== document.activeElement) focused?.focus({preventScroll: true}); // its row has moved
}

// news is what a screen reader announces when it changes.
function news({commits = [], workloads}) {
  const newest = commits[0] ? `Commit ${commits[0].subject}: ${phaseOf(commits[0])}. ` : '';
  return `${newest}${count(workloads.filter(item => item.health === failing).length, 'workload')} failing.`;
}

// enter shows the current view and loads what it needs besides the overview.
async function enter() {
  viewing.abort();
  viewing = new AbortController();
  const {signal} = viewing;
  state.details = null;
  state.logEnd = '';
  render();
  const [view, path] = route();
  if (!state.overview) return;
  if (view === 'commits' && path[0]) return followCommit(path[0], signal);
  if (view !== 'logs') return;
  const end = await followLog(state, signal, path);
  if (signal.aborted) return;
  state.logEnd = end;
  render();
}

// followCommit keeps the details of a commit up to date. Its effect arrives a moment after its plan.
async function followCommit(hash, signal) {
  let tag = '';
  while (!signal.aborted) {
    let details = state.details;
    try {
      const response = await askUnless(tag, `data/commit?${new URLSearchParams({hash})}`, signal);
      tag = response.headers.get('ETag');
      if (response.status !== 304) details = await response.json();
    } catch (error) {
      tag = '';
      if (error.status || !details) details = {error: error.message}; // follow says when the server is away
    }
    if (signal.aborted) return;
    state.details = details;
    render();
    await pause(tag ? 250 : 2000);
    await whenVisible();
  }
}

const askUnless = (tag, path, signal) => ask(path, {signal, headers: tag ? {'If-None-Match': tag} : {}});

// follow asks for the overview again and again. The server answers when it differs from the one that the page has.
// first is a response that has the overview already, or null.
async function follow(signal, first) {
  let tag = '';
  while (!signal.aborted) {
    try {
      const response = first ?? await askUnless(tag, 'data/overview', signal);
      first = null;
      tag = response.headers.get('ETag');
      state.trouble = '';
      if (response.status === 304) render(); // times such as "5 min ago" move on
      else show({workloads: [], ...await response.json()});
      await pause(250);
      await whenVisible();
    } catch (error) {
      if (signal.aborted) return;
      if (error.status === 401) return leave(error.message);
      tag = '';
      const why = error.status ? error.message : 'the server does not answer';
      if (error.status === 403 || error.status === 410) state.rightsChanged = true;
      else state.trouble = `This page may be out of date: ${why}.`;
      render();
      await pause(state.trouble ? 2000 : 250);
    }
  }
}

function show(overview) {
  const before = state.overview;
  state.overview = overview;
  if (!before || state.rightsChanged) {
    state.rightsChanged = false;
    enter();
    performance.mark('shown');
    return;
  }
  render();
}

// leave forgets everything about the cluster and asks the visitor to sign in.
function leave(why) {
  following.abort();
  Object.assign(state, {overview: null, signedOut: why, trouble: ''});
  enter();
}

async function start() {
  following.abort();
  const secret = location.hash.match(/^#link=(.*)/)?.[1];
  if (secret === undefined && !hasKey()) return leave('');
  const signedIn = secret === undefined ? null : signIn(secret);
  if (signedIn) history.replaceState(null, '', location.pathname); // keeps the secret out of bookmarks
  Object.assign(state, {overview: null, signedOut: null});
  enter();
  following = new AbortController();
  try {
    follow(following.signal, await signedIn);
  } catch (error) {
    leave(error.message);
  }
}

const actions = {
  skip: () => find('h1')?.focus(),
  toggle: key => state.open.delete(key) || state.open.add(key),
  more: key => state.pages.set(key, (state.pages.get(key) ?? 0) + 1),
  reload: enter,
  signOut: () => signOut().then(() => leave('you have signed out'), error => {
    state.trouble = `You are still signed in: ${error.message}.`;
    render();
  }),
};

document.addEventListener('click', event => {
  const button = event.target.closest('[data-action]');
  if (!button) return;
  actions[button.dataset.action](button.dataset.target);
  render();
});

document.addEventListener('input', event => {
  state.filter = event.target.value;
  render();
});

document.addEventListener('keydown', event => {
  const filter = find('#filter');
  if (event.key !== '/' || !filter || event.target === filter || event.ctrlKey || event.metaKey) return;
  event.preventDefault();
  filter.focus();
});

addEventListener('hashchange', () => {
  if (location.hash.startsWith('#link=')) return start();
  enter();
  scrollTo(0, 0);
  find('h1')?.focus({preventScroll: true});
});

start();
