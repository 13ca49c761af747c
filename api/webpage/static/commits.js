// The timeline of commits, and one commit.
import {h} from './dom.js';
import {ago, badge, changing, commitLink, count, duration, facts, failing, heading, healthy, idle, link, mark, note,
  paged, reason} from './parts.js';
import {planView} from './plan.js';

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
    !seesCommits && note('Your roles do not let you see commits. That needs a ClusterRoleBinding in Git for list on ',
      h('code', {}, 'revisions'), ' and ', h('code', {}, 'clusters'), ' in the API group mainstay.dev.'),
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
  const {problems = [], error, plan} = state.details ?? {};
  return [
    heading(commit?.subject || `Commit ${hash.slice(0, 7)}`),
    commit && summary(state, commit, problems),
    reason(failing, error),
    problems.length > 0 && !(plan && commit?.phase === 'Held') && problemList(commit, problems),
    state.details && !error && problems.length === 0 && commit?.phase === 'Rejected' && hiddenProblems(commit),
    state.details && !error && commit?.phase !== 'Rejected' && planView(state, hash, commit),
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
    facts(...steps.map(([name, time]) => time && [name, ' ', ago(time)])),
    (commit.phase !== 'Rejected' || problems.length === 0) && reason(healthOf(commit), commit.message),
    commit.confirm && note('To let it pass, add this line to a commit message: ', h('code', {}, commit.confirm)),
    commit.takenBack && note('The cluster went back to ', commitLink(commit.fallback), '.'),
  ];
}

const hiddenProblems = ({problemsTotal}) => problemsTotal > 0 &&
  note(`It has ${count(problemsTotal, 'problem')} that your roles do not let you see. Run `,
    h('code', {}, 'mainstay lint'), ' in the repository.');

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
