// The parts that the views of many objects share: a heading, a filter and tables.
import {h} from './dom.js';
import {empty, foldedText, formatNumber, heading, healthIcon, isFailing, keyOf, link, logButton, metaLine, nameOf,
  note, objectLink, pageOf, stateBadges, timeSince, toneOf} from './components.js';
import {state} from './frame.js';

const applicationKinds =
  {helmrelease: 'HelmRelease', kustomization: 'Kustomization', application: 'Application', chart: 'Chart'};

// splitApp takes a key apart: namespace/kind.name for an application, or else a namespace, which has no origin.
export function splitApp(app) {
  const [, namespace, kind, name] = app.match(/^(.*?)\/(.*?)\.(.*)$/) ?? [];
  if (kind === 'project') return {name, origin: 'Compose project', isProject: true};
  return name ? {name, origin: `${applicationKinds[kind] ?? kind} in ${namespace}`} : {name: app};
}

// breadcrumbs links to the application that a view belongs to.
export const breadcrumbs = (app, ...more) => h('p', {class: 'crumbs'},
  h('a', {href: link('apps')}, 'Applications'), app && h('a', {href: link('apps', app)}, splitApp(app).name), more);

// listHeader returns the top of a list view. app is the application that the view is narrowed down to, if any.
export const listHeader = (state, title, app, items = []) => [
  app && breadcrumbs(app),
  h('div', {class: 'line'}, heading(title), stateBadges(countStates(items))),
  h('input', {
    class: 'filter',
    type: 'search',
    value: state.filter,
    placeholder: 'Filter',
    'data-input': 'filter',
    'aria-label': `Filter ${title}`,
    'aria-keyshortcuts': '/',
    autocapitalize: 'off',
    spellcheck: 'false',
  }),
];

function countStates(items) {
  const counts = {};
  for (const item of items) counts[item.state] = (counts[item.state] ?? 0) + 1;
  return counts;
}

const textOf = value => value && typeof value === 'object' ? Object.values(value).map(textOf).join(' ') : value;

// filtered returns the items in whose fields every word of the filter occurs.
export function filtered(state, items, fieldsOf = item => item) {
  const words = state.filter.toLowerCase().split(/\s+/).filter(Boolean);
  return words.length === 0 ? items : items.filter(item => {
    const text = textOf(fieldsOf(item)).toLowerCase();
    return words.every(word => text.includes(word));
  });
}

// table shows a list from the server. columns maps each title to a function that returns an item's cell.
export function table(state, {noun, list, columns, fieldsOf, key = keyOf}) {
  const found = filtered(state, list.items, fieldsOf);
  const [shown, more] = pageOf(state, noun, found);
  const row = item => h('tr', {'data-key': key(item)},
    Object.entries(columns).map(([title, cell]) => h('td', {'data-title': title}, cell(item))));
  return [
    found.length === 0 ? empty(list.items.length > 0 ? `No ${noun} match the filter.` : `No ${noun} to show.`)
      : h('div', {class: 'card table'},
        h('table', {'aria-label': noun},
          h('thead', {}, h('tr', {}, Object.keys(columns).map(title => h('th', {scope: 'col'}, title)))),
          h('tbody', {}, shown.map(row))),
        more && h('div', {class: 'more'}, more)),
    omittedNote(list, noun),
  ];
}

export const omittedNote = ({omitted}, noun) => omitted > 0 &&
  note(`The list is too long, so it omits ${formatNumber(omitted)} more ${noun}.`);

// subjectCell shows an object's health and name, and why it is not Healthy.
export const subjectCell = (item, facts = [], name = objectLink(item)) => h('div', {class: 'subject'},
  item.state ? healthIcon(item.state) : h('span', {class: 'mark'}),
  h('div', {class: 'body'}, name, facts.some(Boolean) && metaLine(...facts), causeOf(item)));

export const causeOf = item => item.cause && h('p', {class: `cause ${toneOf(item.state)}`},
  item.summary ?? item.cause, ' ',
  isFailing(item.state) && item.finding &&
    h('a', {href: link('finding', item.finding)}, item.state, ' ', timeSince(item.since)),
  ' ', item.kind !== 'Pod' && logButton(item.log),
  item.summary && foldedText(state, keyOf(item), item.cause));

export const appLink = app => h('a', {class: 'quiet', href: link('apps', app)}, splitApp(app).name);

// objectName links to an object's own page. The objects of Compose projects are generated, so it only names those.
export const objectName = item => item.compose ? h('span', {class: 'name'}, nameOf(item)) : objectLink(item);
