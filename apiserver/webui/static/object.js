// The page of any object: its origin, its Events and its YAML.
import {h} from './dom.js';
import {badge, empty, groupOf, heading, link, metaLine, note, objectLink, section, withQuery} from './components.js';
import {views} from './frame.js';
import {eventTable} from './events.js';
import {findingCards} from './findings.js';
import {commitLink, editLink, fileLink} from './git.js';
import {breadcrumbs, omittedNote} from './tables.js';
import {yamlLine} from './workloads.js';

// relatedLists names the view that says more about a kind.
const relatedLists = {Service: 'Network', Ingress: 'Network', PersistentVolumeClaim: 'Volumes'};

function objectView(state, kind = '', name = '', namespace = '') {
  const {object, events, yaml, health} = state.data;
  if (!object) {
    return [breadcrumbs(namespace), heading(name || 'Not found'),
      empty(`This ${kind.split('.')[0]} does not exist, or you may not list it.`)];
  }
  const list = !object.group && relatedLists[object.kind];
  return [
    breadcrumbs(namespace),
    h('div', {class: 'line'},
      h('div', {class: 'title'}, heading(object.name), object.state && badge(object.state)),
      h('div', {class: 'buttons'}, editLink(object.file, 'button'),
        list && h('a', {class: 'button', href: link(list.toLowerCase(), namespace)}, list))),
    metaLine(object.kind, object.group),
    findingCards(state, health.findings ?? []),
    originSection(state.data),
    events.items.length > 0 && section('Events', null, eventTable(state, events)),
    section('YAML', null, yaml ? yamlView(yaml) : note('You may list this object, but not get it.')),
  ];
}

function originSection({object: {namespace, file, commit}, author, owner}) {
  const ownerRef = owner && {kind: owner.kind, group: groupOf(owner), namespace, name: owner.name};
  const details = Object.entries({
    'Declared in': fileLink(file),
    'Last changed in': commit && commitLink(commit),
    Author: author,
    'Created by': owner && objectLink(ownerRef, `${owner.kind} ${owner.name}`, 'hosted'),
  }).filter(([, value]) => value);
  return section('Origin', null, details.length === 0 ? note('No manifest that you may see declares this object.')
    : h('dl', {class: 'card details'},
      details.map(([title, value]) => h('div', {}, h('dt', {}, title), h('dd', {}, value)))));
}

const yamlView = ({lines}) => [
  h('div', {class: 'card manifest live', tabindex: 0, role: 'group', 'aria-label': 'YAML'},
    lines.items.map(({text}) => h('div', {class: 'code-line'}, yamlLine(text)))),
  omittedNote(lines, 'lines'),
];

views.object = {
  tab: 'apps',
  data(qualifiedKind = '', name, namespace) {
    const [kind, ...group] = qualifiedKind.split('.');
    return withQuery('data/object', {kind, group: group.join('.'), namespace, name});
  },
  render: objectView,
};
