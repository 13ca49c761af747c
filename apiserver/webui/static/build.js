// The page of one build, with its whole log.

import {h} from './dom.js';
import {fetchWithSession, sleep, whenVisible} from './api.js';
import {badge, buildHealth, empty, heading, metaLine, withQuery} from './components.js';
import {find, render, state, views} from './frame.js';
import {commitLink} from './git.js';
import {abortWhenHidden, escapeSequences} from './logs.js';
import {breadcrumbs} from './tables.js';

const buildLogRetry = 2000;

let buildLogStatus = '';

function buildView({data: {build, commit}}, namespace) {
  if (!build) return [heading('Not found'), empty('This build no longer exists, or you may not list it.')];
  return [
    breadcrumbs(namespace),
    h('div', {class: 'title'}, heading(`Build of ${build.title}`), badge(buildHealth(build), build.phase)),
    metaLine(commitLink(commit), build.text),
    h('div', {id: 'log', class: 'build-log', role: 'log', 'aria-live': 'off', 'aria-label': 'Log', tabindex: 0,
      'data-keep': true}),
    h('p', {class: 'note', role: 'status'}, buildLogStatus),
  ];
}

function showBuildLogStatus(text) {
  buildLogStatus = text;
  render();
}

// followBuildLog shows the log of the newest attempt from its beginning, until it ends.
async function followBuildLog(url, signal) {
  const response = await fetchWithSession(url, {signal});
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  const output = find('#log');
  output.replaceChildren();
  showBuildLogStatus('Following.');
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    const atEnd = output.scrollHeight - output.scrollTop - output.clientHeight < 40;
    output.append(part.value.replace(escapeSequences, ''));
    if (atEnd) output.scrollTop = output.scrollHeight;
  }
}

// enterBuild reads the log again until the build has ended, because it may still wait for a node, or be retried.
async function enterBuild(signal, namespace, name) {
  const url = withQuery('data/build-log', {namespace, name, follow: true});
  showBuildLogStatus('Loading…');
  while (!signal.aborted && state.data?.build) {
    const hadEnded = buildHealth(state.data.build) !== 'Progressing';
    const visible = abortWhenHidden(signal);
    const error = await followBuildLog(url, visible).catch(error => error);
    if (signal.aborted) return;
    showBuildLogStatus(error ? `Cannot read the log: ${error.message}` : 'End of log.');
    if (!visible.aborted && (hadEnded || error?.status === 403)) return;
    await sleep(buildLogRetry);
    await whenVisible();
  }
}

views.build = {
  tab: 'commits',
  data: (namespace, name) => withQuery('data/build', {namespace, name}),
  render: buildView,
  enter: enterBuild,
};
