// A commit's plan, and its effect on Pods.
import {h} from './dom.js';
import {badge, changing, compare, count, facts, failing, healthNames, healthy, idle, keyOf, mark, note, number,
  paged, reason} from './parts.js';

const concealed = '(hidden)'; // plan.Concealed

// What a plan can do to an object, in the order of the list.
const steps = {
  delete: {sign: '−', tone: failing, done: 'Deleted', held: 'To delete'},
  replace: {sign: '±', tone: changing, done: 'Replaced', held: 'To replace'},
  update: {sign: '~', tone: changing, done: 'Changed', held: 'To change'},
  create: {sign: '+', tone: healthy, done: 'Created', held: 'To create'},
};
const order = Object.keys(steps);

// planView shows the details of the commit with this hash. commit is undefined if the overview does not have it.
export function planView(state, hash, commit) {
  const {plan, declared, held, earlier, partial} = state.details;
  const tense = held || commit?.phase === 'Held' ? 'held' : 'done';
  const view = {state, hash, tense, liveOf: liveState(state, hash, commit)};
  return [
    h('div', {class: 'line section'},
      h('h2', {}, tense === 'held' ? 'Plan (not applied)' : 'Plan'), commit && !earlier && objectCounts(commit, tense)),
    earlier && note('The cluster later returned to this commit. This is the plan from when it was applied earlier.'),
    plan && partial && note('You see only what your roles let you list. Very large commits are recorded in part.'),
    plan ? [objects(view, plan), effect(view, state.details.effect)] : withoutPlan(view, declared),
  ];
}

const objectCounts = (commit, tense) => h('span', {class: 'badges'},
  [[commit.created, steps.create], [commit.changed, steps.update], [commit.deleted, steps.delete]]
    .map(([n, step]) => n > 0 && badge(step.tone, `${number(n)} ${step[tense].toLowerCase()}`)),
  badge(idle, `${number(commit.untouched)} untouched`));

// liveState returns a function that finds an object's workload, unless a later commit may have changed it.
function liveState({overview}, hash, commit) {
  const inForce = commit && overview.repository?.inForce === commit.name;
  const current = overview.workloads.filter(item => inForce || item.commit?.startsWith(hash.slice(0, 7)));
  const byKey = new Map(current.map(item => [keyOf(item), item]));
  return object => byKey.get(keyOf(object));
}

function objects(view, {entries = [], leftOut}) {
  const sorted = [...entries].sort(({object: a}, {object: b}) =>
    order.indexOf(a.action) - order.indexOf(b.action) || compare(keyOf(a), keyOf(b)));
  return [
    entries.length === 0 && !leftOut && !view.state.details.partial && note('The commit changes no object.'),
    rows(view, 'plan', sorted, objectRow),
    leftOut > 0 && note(`Left out, because the plan is too large to record: ${count(leftOut, 'more object')}. `,
      h('code', {}, 'mainstay diff'), ' shows them all.'),
  ];
}

const rows = (view, name, items, row) => items.length > 0 && paged(view.state, {
  key: `${name}/${view.hash}`,
  attributes: {class: 'card rows', id: name},
  items,
  row: item => row(view, item),
});

const rowOf = (symbol, ...body) => h('li', {}, h('div', {class: 'row'}, symbol, h('div', {class: 'body'}, body)));
const title = (name, label) => h('div', {class: 'line'}, h('span', {class: 'name'}, name), label);
const placeOf = object => object.path && h('code', {}, `${object.path}:${object.line}`);

function objectRow({tense}, {object, more}) {
  const action = steps[object.action];
  return rowOf(
    h('span', {class: `mark ${healthNames[action.tone]} sign`, 'aria-hidden': 'true'}, action.sign),
    title(object.name, badge(action.tone, action[tense])),
    facts(object.kind, object.namespace, object.path && [object.action === 'delete' && 'was at ', placeOf(object)],
      object.resized && 'resized in place', object.action === 'replace' && object.kind === 'Job' && 'runs again'),
    object.fields && h('dl', {class: 'fields'}, object.fields.map(field)),
    more > 0 && note(`Left out: ${count(more, 'more field')}.`));
}

const field = change => [
  h('dt', {}, change.path.split(/(?=[.[])/).map(part => [h('wbr', {}), part])),
  change.old === concealed && change.new === concealed ? h('dd', {}, `changes ${concealed}`) : [
    change.old && h('dd', {class: 'old failing'}, h('span', {class: 'unseen'}, 'was '), change.old),
    change.new && h('dd', {class: 'new healthy'}, h('span', {class: 'unseen'}, 'becomes '), change.new),
  ],
];

function effect(view, section) {
  const {entries = [], leftOut} = section ?? {};
  const workloads = entries.filter(entry => entry.workload);
  const warnings = entries.filter(entry => entry.warning);
  const healthOf = ({workload}) => view.liveOf(workload)?.health ?? -1;
  return [
    h('div', {class: 'line section'},
      h('h2', {}, view.tense === 'held' ? 'Effect (not applied)' : 'Effect'),
      podTotals(workloads)),
    entries.length === 0 && !leftOut && note(noEffect(view.state.details)),
    workloads.length > 0 && note('Simulated when the commit arrived. The real rollout may differ.'),
    warnings.length > 0 && paged(view.state, {
      key: `warnings/${view.hash}`,
      items: warnings,
      row: entry => h('li', {}, reason(changing, entry.warning)),
    }),
    rows(view, 'effect', workloads.sort((a, b) => healthOf(b) - healthOf(a)), workloadRow),
    leftOut > 0 && note(`Left out, because the effect is too large to record: ${number(leftOut)} more.`),
  ];
}

function noEffect({effect, partial}) {
  if (partial) return 'No effect is recorded on the Pods that you may see.';
  return effect ? 'No Pod is started, replaced or stopped.'
    : 'The effect is not recorded. The leader is still simulating the commit, or could not finish.';
}

const verbs = {created: 'started', replaced: 'replaced', deleted: 'stopped', kept: 'kept'};

const podTotals = entries => h('span', {class: 'badges'},
  [['created', healthy], ['replaced', changing], ['deleted', failing]].map(([name, tone]) => {
    const n = entries.reduce((sum, entry) => sum + entry.workload[name], 0);
    return n > 0 && badge(tone, `${count(n, 'Pod')} ${verbs[name]}`);
  }));

const podCounts = counts => Object.entries(verbs)
  .filter(([name]) => counts[name] > 0).map(([name, verb]) => `${number(counts[name])} ${verb}`).join(', ');

function workloadRow({liveOf}, {workload, more}) {
  const item = liveOf(workload);
  const nodes = workload.nodes?.map(share => `${share.node} ×${share.pods}`).join(', ');
  return rowOf(
    item && mark(item.health),
    title(workload.name, item && badge(item.health, item.status)),
    facts(workload.kind, workload.namespace, h('strong', {}, podCounts(workload)),
      nodes && `on ${nodes}${more > 0 ? ` and ${count(more, 'more node')}` : ''}`,
      workload.gated && `${workload.gated} held by scheduling gates`),
    workload.unschedulable?.map(u => reason(failing, `No node for ${count(u.pods, 'Pod')}: ${u.reason}`)),
    item && reason(item.health, item.reason));
}

function withoutPlan(view, {entries = [], leftOut}) {
  const healthOf = ({object}) => view.liveOf(object)?.health ?? -1;
  return [
    note(view.state.details.partial ? 'No plan that you may see is recorded' : 'No plan is recorded',
      ' for this commit. Plans are kept only for recent commits, and only for the last commit of each push.'),
    entries.length > 0 && h('h2', {}, 'Objects that it was the last to change'),
    rows(view, 'declared', [...entries].sort((a, b) => healthOf(b) - healthOf(a)), declaredRow),
    leftOut > 0 && note(`And ${count(leftOut, 'more object')}.`),
  ];
}

function declaredRow({liveOf}, {object}) {
  const item = liveOf(object);
  return rowOf(
    item ? mark(item.health) : h('span', {class: 'mark'}),
    title(object.name, item && badge(item.health, item.status)),
    facts(object.kind, object.namespace, placeOf(object)),
    item && reason(item.health, item.reason));
}
