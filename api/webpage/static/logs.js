// The log of one container.
import {h} from './dom.js';
import {badge, facts, heading, link, podsOf, reason} from './parts.js';
import {ask} from './server.js';

// maxCharacters limits how much of a log the page keeps.
const maxCharacters = 500000;
const colorCodes = /\x1b\[[0-9;]*[A-Za-z]/g;

const findPod = (state, namespace, name) =>
  podsOf(state.overview.workloads).find(pod => pod.namespace === namespace && pod.name === name);

export function logsView(state, namespace, name, container, previous) {
  const pod = findPod(state, namespace, name);
  container ||= pod?.containers?.[0] ?? '';
  const choice = (text, current, ...path) =>
    h('a', {href: link('logs', namespace, name, ...path), 'aria-current': current && 'true'}, text);
  return [
    h('div', {class: 'line'}, heading(`Logs of ${name}`), pod && badge(pod.health, pod.status)),
    facts(namespace, pod?.node && `on ${pod.node}`),
    pod && reason(pod.health, pod.reason),
    h('div', {class: 'tabs', role: 'group', 'aria-label': 'Containers'},
      pod?.containers?.map(c => choice(c, c === container && !previous, c)),
      pod?.restarts > 0 && choice(`${container} before its last restart`, Boolean(previous), container, 'previous')),
    // A busy log would drown out everything else, so screen readers do not announce new lines.
    h('pre', {id: 'log', role: 'log', 'aria-live': 'off', 'aria-label': 'Log', tabindex: 0, 'data-keep': true}),
    h('p', {class: 'note', role: 'status'}, state.logEnd, ' ',
      state.logEnd && h('button', {'data-action': 'reload'}, 'Load again')),
  ];
}

// followLog writes a log into the view until it ends, and returns a sentence that says why it did.
export async function followLog(state, signal, [namespace, pod, container, previous]) {
  const output = document.getElementById('log');
  output.textContent = '';
  container ||= findPod(state, namespace, pod)?.containers?.[0] ?? '';
  const query = new URLSearchParams({namespace, pod, container, previous: Boolean(previous)});
  try {
    const response = await ask(`data/log?${query}`, {signal});
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let size = 0;
    for (let part = await reader.read(); !part.done && !signal.aborted; part = await reader.read()) {
      size = append(output, size, part.value.replace(colorCodes, ''));
    }
    return 'The log has ended.';
  } catch (error) {
    return `The log cannot be read: ${error.message}`;
  }
}

// append adds text, drops the oldest if there is too much, and returns the new size.
function append(output, size, text) {
  const atEnd = output.scrollHeight - output.scrollTop - output.clientHeight < 40;
  output.append(text);
  size += text.length;
  while (size > maxCharacters && output.childNodes.length > 1) {
    size -= output.firstChild.length;
    output.firstChild.remove();
  }
  if (atEnd) output.scrollTop = output.scrollHeight;
  return size;
}
