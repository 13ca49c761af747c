// The timeline of commits, and one commit's plan and effect.
import {h} from './dom.js';
import {ago, badge, changing, commitLink, count, duration, facts, failing, heading, healthy, idle, keyOf, link, mark,
  note, paged, reason} from './parts.js';

const phases = {Converged: healthy, Active: changing, Held: changing, Failed: failing, Rejected: failing};
const healthOf = commit => phases[commit.phase] ?? idle;
const between = (from, to) => duration(new Date(to) - new Date(from));

export function phaseOf(commit) {
  if (commit.takenBack) return 'Rolled back';
  return commit.phase === 'Active' ? 'Rolling out' : commit.phase ?? 'Fetched';
}

export function commitsView(state) {
  const {repository, commits = [], seesCommits} = state.overview;
  return [
    heading('Commits'),
    repository && facts(repository.location, repository.branch && `branch ${repository.branch}`),
    reason(failing, repository?.error),
    !seesCommits && note('Your roles do not allow you to list revisions.'),
    seesCommits && commits.length === 0 && note('The cluster has not seen a commit yet.'),
    paged(state, {
      key: 'commits',
      tag: 'ol',
      attributes: {class: 'timeline'},
      items: commits,
      row: commit => entry(state, commit),
    }),
  ];
}

function entry(state, commit) {
  const rolledOut = commit.phase === 'Converged' && commit.activatedAt && commit.endedAt;
  return h('li', {'data-key': commit.name},
    mark(healthOf(commit)),
    h('div', {class: 'card'},
      h('div', {class: 'line'},
        h('a', {class: 'name', href: link('commits', commit.commit)}, commit.subject || commit.name),
        badges(state, commit)),
      facts(h('code', {}, commit.commit.slice(0, 7)), commit.author.replace(/ <.*/, ''),
        ago(commit.fetchedAt ?? commit.commitTime), changes(commit),
        rolledOut && `rolled out in ${between(commit.activatedAt, commit.endedAt)}`),
      commit.phase === 'Active' && progress(state, commit),
      reason(healthOf(commit), commit.message)));
}

const badges = (state, commit) => h('span', {class: 'badges'},
  state.overview.repository?.inForce === commit.name && h('span', {class: 'badge current'}, 'In force'),
  badge(healthOf(commit), phaseOf(commit)));

const changes = commit =>
  ['created', 'changed', 'deleted'].filter(verb => commit[verb] > 0).map(verb => `${commit[verb]} ${verb}`).join(', ');

function progress(state, commit) {
  const changed = state.overview.workloads.filter(item => item.commit && commit.commit.startsWith(item.commit));
  const done = changed.filter(item => item.health < changing).length;
  return changed.length > 0 && h('label', {class: 'progress'},
    h('progress', {max: changed.length, value: done}), `${done} of ${count(changed.length, 'workload')} ready`);
}

export function commitView(state, hash) {
  const commit = state.overview.commits?.find(c => c.commit.startsWith(hash));
  const {problems = [], error} = state.effect ?? {};
  return [
    heading(commit?.subject || `Commit ${hash.slice(0, 7)}`),
    commit && summary(state, commit, problems),
    reason(failing, error),
    problems.length > 0 && problemList(commit, problems),
    state.effect && !error && !['Rejected', 'Held'].includes(commit?.phase) && effect(state),
  ];
}

function summary(state, commit, problems) {
  const steps = [
    ['Committed', commit.commitTime],
    ['Fetched', commit.fetchedAt],
    ['Applied', commit.activatedAt],
    [commit.phase, commit.endedAt],
  ];
  return [
    h('div', {class: 'line'}, facts(h('code', {}, commit.commit), commit.author), badges(state, commit)),
    (commit.phase !== 'Rejected' || problems.length === 0) && reason(healthOf(commit), commit.message),
    commit.confirm && note('To let it pass, add this line to a commit message: ', h('code', {}, commit.confirm)),
    commit.takenBack && note('The cluster went back to ', commitLink(commit.fallback), '.'),
    h('h2', {}, 'Rollout'),
    tiles(steps.filter(([, time]) => time).map(([name, time]) => [name, ago(time)])),
    commit.phase !== 'Rejected' && [
      h('h2', {}, commit.phase === 'Held' ? 'Plan (not applied)' : 'Plan'),
      tiles([['Create', commit.created], ['Change', commit.changed], ['Delete', commit.deleted],
        ['Leave alone', commit.untouched]]),
    ],
  ];
}

const tiles = pairs => h('dl', {class: 'tiles'},
  pairs.map(([name, value]) => h('div', {class: 'card'}, h('dt', {}, name), h('dd', {}, value))));

function problemList(commit, problems) {
  const left = (commit?.problemsTotal ?? 0) - problems.length;
  return [
    h('h2', {}, commit?.phase === 'Held' ? 'What it would delete' : 'Problems'),
    h('ul', {class: 'card rows', role: 'list'}, problems.map(p => h('li', {}, h('div', {class: 'row'},
      mark(healthOf(commit ?? {})),
      h('div', {class: 'body'},
        h('span', {class: 'name'}, [p.field, p.message].filter(Boolean).join(': ')),
        facts(p.path && h('code', {}, [p.path, p.line, p.column].filter(Boolean).join(':')), p.object)))))),
    left > 0 && note(`And ${left} more.`),
  ];
}

function effect(state) {
  const {objects = [], more} = state.effect;
  const live = new Map(state.overview.workloads.map(item => [keyOf(item), item]));
  const healthOfObject = object => live.get(keyOf(object))?.health ?? -1;
  return [
    h('h2', {}, 'Effect'),
    note(objects.length > 0
      ? 'The objects that this commit created or changed, and that no later commit has changed.'
      : 'None of the objects that you may see was last changed by this commit.'),
    objects.length > 0 && paged(state, {
      key: 'effect',
      attributes: {class: 'card rows'},
      items: [...objects].sort((a, b) => healthOfObject(b) - healthOfObject(a)),
      row: object => objectRow(object, live.get(keyOf(object))),
    }),
    more > 0 && note(`And ${count(more, 'more object')}.`),
  ];
}

const objectRow = (object, item) => h('li', {'data-key': keyOf(object)}, h('div', {class: 'row'},
  item ? mark(item.health) : h('span', {class: 'mark'}),
  h('div', {class: 'body'},
    h('div', {class: 'line'}, h('span', {class: 'name'}, object.name), item && badge(item.health, item.status)),
    facts(object.kind, object.namespace, h('code', {}, `${object.path}:${object.line}`)),
    item && reason(item.health, item.reason))));
