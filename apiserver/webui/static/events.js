// Events: those of the cluster, of an application, or of one object.
import {h} from './dom.js';
import {badge, formatNumber, groupOf, metaLine, objectLink, timeAgo, withQuery} from './components.js';
import {views} from './frame.js';
import {listHeader, table} from './tables.js';

function eventObject({object, apiVersion, compose}) {
  const isReplica = compose && object.kind === 'Pod';
  return [
    objectLink({...object, group: groupOf({apiVersion}), compose},
      compose && !isReplica ? compose.name : object.name, 'quiet'),
    metaLine(isReplica ? `replica of ${compose.name}` : compose?.kind ?? object.kind, object.namespace),
  ];
}

export const eventTable = (state, list) => table(state, {
  noun: 'Events',
  list,
  key: event => event.id,
  fieldsOf: event => [event.object, event.compose, event.reason, event.message, event.warning ? 'Warning' : 'Normal'],
  columns: {
    Event: ({warning, reason, message}) => [
      warning ? badge('Degraded', `Warning: ${reason}`) : h('span', {class: 'name'}, reason),
      h('p', {class: 'message'}, message),
    ],
    Object: eventObject,
    'Last seen': ({time, count}) => [timeAgo(time), count > 1 && metaLine(`${formatNumber(count)} times`)],
  },
});

views.events = {
  data: app => withQuery('data/events', {app}),
  render: (state, app) => [listHeader(state, 'Events', app), eventTable(state, state.data.events)],
};
