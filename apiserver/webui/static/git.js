// Links to commits and files, here and on the Git host. The frame has the host's URLs, if the host is known.
import {h} from './dom.js';
import {link, siteLink} from './components.js';
import {state} from './frame.js';

// locateInGit returns the repository that has a commit or a file: the cluster's, or a followed one. For a file in
// another repository than the commit, it uses the commit that runs.
function locateInGit({commit, path}) {
  const own = state.frame.git;
  const ofCommit = own?.followed?.find(other => other.commits.includes(commit?.slice(0, 7))) ?? own;
  if (!path) return {repository: ofCommit};
  const followed = own?.followed?.find(other => path.startsWith(`${other.path}/`));
  const repository = followed ?? own;
  return {
    repository,
    commit: repository === ofCommit ? commit : repository.active,
    path: followed ? path.slice(followed.path.length + 1) : path,
  };
}

// gitURL returns the URL of one of forge.Pages, or undefined.
function gitURL(page, values) {
  const escaped = value => String(value).split('/').map(encodeURIComponent).join('/');
  const {repository, ...located} = locateInGit(values);
  return repository?.[page]?.replace(/{(\w+)}/g, (_, name) => escaped(located[name] ?? values[name]));
}

export const gitHostName = () => state.frame.git?.commit.split('/')[2];

// hostedCommit links to a commit on the Git host. It returns false if the host is not known.
export const hostedCommit = (commit, text, style = 'hosted') => siteLink(gitURL('commit', {commit}), text, style);

// commitLink links to a commit's page, and to the Git host.
export const commitLink = hash => [
  h('a', {class: 'hash', href: link('commits', hash)}, hash.slice(0, 7)),
  hostedCommit(hash, h('span', {class: 'sr-only'}, `${hash.slice(0, 7)} on ${gitHostName()}`)),
];

// isInRepository is false for the files of a remote input, and for those inside a chart's archive.
const isInRepository = path => path !== '.' && !/\.tgz(\/|$)|^\/|(^|\/)\.\.\//.test(path) &&
  !state.frame.git?.remote?.some(remote => `${path}/`.startsWith(`${remote}/`));

export const placeText = ({path, line, column}) => h('code', {}, [path, line, column].filter(Boolean).join(':'));

// fileLink shows a place in a file. It links to that place in a commit, by default the active one.
export function fileLink(place, commit = state.frame.git?.active) {
  if (!place?.path) return false;
  const url = commit && isInRepository(place.path) && gitURL('line', {commit, path: place.path, line: place.line || 1});
  return siteLink(url, placeText(place), 'hosted') || placeText(place);
}

// editLink opens a file of the branch in the Git host's editor.
export const editLink = (place, style = 'hosted') => place?.path && isInRepository(place.path) &&
  siteLink(gitURL('edit', {path: place.path, line: place.line || 1}), 'Edit', style);
