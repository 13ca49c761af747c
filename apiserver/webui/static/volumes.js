// Volumes and their use.
import {h} from './dom.js';
import {formatBytes, link, metaLine, nameOf, note, objectLink, timeUntil, toneOf, withQuery} from './components.js';
import {views} from './frame.js';
import {appLink, listHeader, objectName, subjectCell, table} from './tables.js';

// volumeUse shows the share of the usable space that is used, as df does.
function volumeUse(volume, measured) {
  if (!measured) return [volume.size ? formatBytes(volume.size) : 'No size limit', metaLine('use unknown')];
  const {used, available} = measured.bytes;
  const percent = Math.ceil(100 * used / (used + available || 1));
  return h('div', {class: `use ${toneOf(volume.state)}`},
    h('progress', {max: 100, value: percent, 'aria-label': `Use of ${nameOf(volume)}`}),
    metaLine(h('b', {}, `${percent} %`),
      `${formatBytes(used)} of ${formatBytes(used + available)}`, measured.shared && 'the whole disk'));
}

const volumeFacts = volume => [appLink(volume.namespace),
  ...volume.compose ? [volume.status === 'Pending' && 'not created yet'] : [volume.status, volume.class]];

const volumeUsers = ({namespace, pods}) => [
  pods.items.map(name => h('div', {}, objectLink({kind: 'Pod', namespace, name}, name, 'quiet'))),
  pods.omitted > 0 && metaLine(`and ${pods.omitted} more`),
];

// volumeBackup shows the last good backup, and the last one that was read back.
const volumeBackup = ({backup}) => backup && [
  backup.last ? h('div', {}, timeUntil(backup.last)) : !backup.skipped && h('div', {}, 'None yet'),
  backup.last && metaLine(formatBytes(backup.bytes ?? 0),
    backup.dumpBytes && `dump: ${formatBytes(backup.dumpBytes)}`, backup.consistency),
  backup.last && metaLine(backup.verified ? ['verified: ', timeUntil(backup.verified)] : 'not verified yet'),
  backup.skipped && metaLine(`Skipped: ${backup.skipped}`),
];

// volumeTransfer shows where a volume is going, and how much of it has arrived.
const volumeTransfer = ({name, transfer}) => transfer && h('div', {class: 'use progressing'},
  transfer.totalBytes > 0 &&
    h('progress', {max: transfer.totalBytes, value: transfer.doneBytes, 'aria-label': `Transfer of ${name}`}),
  metaLine([transfer.type, transfer.node && ` to ${transfer.node}`],
    transfer.totalBytes > 0 && `${formatBytes(transfer.doneBytes)} of ${formatBytes(transfer.totalBytes)}`));

views.volumes = {
  data: app => withQuery('data/volumes', {app}),
  extra: (state, app) => withQuery('data/volume-usage', {app}),
  render: (state, app) => [
    listHeader(state, 'Volumes', app, state.data.volumes.items),
    table(state, {
      noun: 'volumes',
      list: state.data.volumes,
      columns: {
        Volume: item => subjectCell(item, volumeFacts(item), objectName(item)),
        Use: item => [volumeUse(item, state.extra?.[`${item.namespace}/${item.name}`]), volumeTransfer(item)],
        ...state.data.volumes.items.some(item => item.backup) && {'Last backup': volumeBackup},
        Node: item => item.node && h('a', {class: 'quiet', href: link('nodes', item.node)}, item.node),
        'Used by': volumeUsers,
      },
    }),
    state.extraError && note(`The use of volumes is unknown: ${state.extraError.message}.`),
  ],
};
