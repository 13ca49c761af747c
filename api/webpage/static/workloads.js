// The tree of workloads, and the nodes with their Pods.
import {h} from './dom.js';
import {badge, changing, commitLink, compare, count, facts, failing, heading, healthy, healthNames, idle, keyOf, link,
  mark, note, number, paged, podsOf, reason} from './parts.js';

// sorted puts what needs attention first.
const sorted = items => [...items].sort((a, b) =>
  Math.max(b.health, healthy) - Math.max(a.health, healthy) ||
  compare(a.namespace, b.namespace) || compare(a.name, b.name));

function matches(item, words) {
  const text = `${keyOf(item)} ${item.node ?? ''} ${healthNames[item.health]}`.toLowerCase();
  const left = words.filter(word => !text.includes(word));
  return left.length === 0 || (item.children ?? []).some(child => matches(child, left));
}

export function workloadsView(state) {
  const all = state.overview.workloads;
  const words = state.filter.toLowerCase().split(/\s+/).filter(Boolean);
  const found = words.length > 0 ? all.filter(item => matches(item, words)) : all;
  return [
    h('div', {class: 'line'}, heading('Workloads'), tally(found)),
    h('input', {
      id: 'filter',
      type: 'search',
      value: state.filter,
      placeholder: 'Filter by name, node or health',
      'aria-label': 'Filter workloads',
      'aria-keyshortcuts': '/',
      autocapitalize: 'off',
      spellcheck: 'false',
    }),
    found.length > 0 ? tree(state, 'workloads', found, 'card rows')
      : note(all.length > 0 ? 'No workload matches.' : 'There are no workloads that you may list.'),
  ];
}

const tally = items => h('span', {class: 'badges'}, [failing, changing, healthy, idle].map(health => {
  const n = items.filter(item => item.health === health).length;
  return n > 0 && badge(health, `${number(n)} ${healthNames[health]}`);
}));

const tree = (state, key, items, style) =>
  paged(state, {key, attributes: {class: style}, items: sorted(items), row: item => branch(state, item, style)});

function branch(state, item, style) {
  const key = keyOf(item);
  const open = Boolean(item.children) && state.open.has(key);
  const explainedBelow = open && item.children.some(child => child.reason === item.reason);
  return h('li', {'data-key': key},
    h('div', {class: 'row'},
      mark(item.health),
      h('div', {class: 'body'},
        h('div', {class: 'line'}, nameOf(item, open), badge(item.health, item.status)),
        facts(item.kind, style !== 'branch' && item.namespace, style !== 'pods' && item.node && `on ${item.node}`,
          item.restarts && count(item.restarts, 'restart'),
          item.file && h('code', {}, item.file), item.commit && commitLink(item.commit), logLink(item)),
        !explainedBelow && reason(item.health, item.reason))),
    open && tree(state, key, item.children, 'branch'));
}

const logLink = item => item.kind === 'Pod' &&
  h('a', {href: link('logs', item.namespace, item.name), 'aria-label': `Logs of ${item.name}`}, 'Logs');

const nameOf = (item, open) =>
  item.children ? toggle(keyOf(item), open, item.name) : h('span', {class: 'name'}, item.name);

const toggle = (key, open, text) =>
  h('button', {class: 'name toggle', 'aria-expanded': String(open), 'data-action': 'toggle', 'data-target': key}, text);

export function nodesView(state) {
  const {nodes = [], seesNodes, workloads} = state.overview;
  const pods = new Map(nodes.map(node => [node.name, []]));
  for (const pod of podsOf(workloads).filter(pod => pod.node)) {
    if (!pods.has(pod.node)) pods.set(pod.node, []);
    pods.get(pod.node).push(pod);
  }
  const known = new Map(nodes.map(node => [node.name, node]));
  const all = [...pods.keys()].map(name => known.get(name) ?? {name, health: idle});
  return [
    h('div', {class: 'line'}, heading('Nodes'), tally(nodes)),
    !seesNodes && note('Your roles do not allow you to list nodes. These are the ones that run your Pods.'),
    seesNodes && all.length === 0 && note('No node has joined yet.'),
    all.length > 0 && paged(state, {
      key: 'nodes',
      attributes: {class: 'card rows'},
      items: sorted(all),
      row: node => nodeRow(state, node, pods.get(node.name)),
    }),
  ];
}

function nodeRow(state, node, pods) {
  const key = `Node/${node.name}`;
  const open = state.open.has(key);
  const broken = pods.filter(pod => pod.health === failing).length;
  return h('li', {'data-key': key},
    h('div', {class: 'row'},
      node.status ? mark(node.health) : h('span', {class: 'mark'}),
      h('div', {class: 'body'},
        h('div', {class: 'line'},
          pods.length > 0 ? toggle(key, open, node.name) : h('span', {class: 'name'}, node.name),
          node.status && badge(node.health, node.status)),
        facts(count(pods.length, 'Pod'), broken && badge(failing, `${number(broken)} failing`), node.address,
          node.cpu && count(node.cpu / 1000, 'core'), node.memory && `${(node.memory / 2 ** 30).toFixed(1)} GiB`),
        reason(node.health, node.reason))),
    open && tree(state, key, pods, 'pods'));
}
