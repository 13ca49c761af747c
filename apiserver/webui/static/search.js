// One search over objects, hosts, commits and Events.
import {h} from './dom.js';
import {empty, heading, keyOf, kindOf, link, section, siteLink, withQuery} from './components.js';
import {actions, currentRoute, views} from './frame.js';
import {commitRow} from './commits.js';
import {eventTable} from './events.js';
import {commitLink, fileLink} from './git.js';
import {appLink, omittedNote, subjectCell, table} from './tables.js';

const typingPause = 200; // in milliseconds; each search reads all objects
let searchTimer = 0;

// A search is one entry in the browser's history, however often its text changes.
actions.search = text => {
  clearTimeout(searchTimer);
  searchTimer = setTimeout(() => {
    if (currentRoute()[0] === 'search') location.replace(link('search', text));
    else location.assign(link('search', text));
  }, typingPause);
};

function searchView(state, text = '') {
  const {objects, hosts, commits, events} = state.data;
  const hasItems = list => list.items.length > 0;
  if (!text.trim()) return [heading('Search'), empty('Type a name, kind, image, file, host, commit or message.')];
  return [
    heading(`Search for “${text}”`),
    ![objects, hosts, commits, events].some(hasItems) && empty('Nothing that you may list has all of these words.'),
    hasItems(hosts) && section('Hosts', null, table(state, {
      noun: 'hosts',
      list: hosts,
      columns: {
        Host: host => subjectCell(host, [appLink(host.namespace)]),
        Site: host => siteLink(host.url, 'Open', 'button'),
      },
    })),
    hasItems(objects) && section('Objects', null, table(state, {
      noun: 'objects',
      list: objects,
      key: item => `${item.group}/${keyOf(item)}`,
      columns: {
        Object: item => subjectCell(item,
          [kindOf(item), item.group, item.namespace && appLink(item.namespace), item.status]),
        File: item => fileLink(item.file),
        Commit: item => item.commit && commitLink(item.commit),
      },
    })),
    hasItems(commits) && section('Commits', null,
      h('ol', {class: 'card rows', role: 'list'}, commits.items.map(commit => commitRow(state, commit))),
      omittedNote(commits, 'commits')),
    hasItems(events) && section('Events', null, eventTable(state, events)),
  ];
}

views.search = {data: text => withQuery('data/search', {text}), render: searchView};
