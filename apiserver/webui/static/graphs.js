// Small graphs of the last hour.
import {h, svg} from './dom.js';
import {formatBytes, formatDecimal, note, section} from './components.js';

const graphPoints = 60; // one a minute
const graphHeight = 100;
const perSecond = n => `${formatDecimal(n)}/s`;
const graphMetrics = {
  cpu: {title: 'CPU', format: n => n < 1000 ? `${formatDecimal(n)}m` : `${formatDecimal(n / 1000)} cores`},
  memory: {title: 'Memory', format: formatBytes},
  requests: {title: 'Requests', format: perSecond},
  errors: {title: 'Errors (5xx)', format: perSecond},
};

// graphs shows some metrics of the series in state.extra.
export function graphs({extra, extraError}, ...metrics) {
  if (extraError?.status === 403) return section('Last hour', null, note('Graphs need access to metrics.k8s.io.'));
  if (extraError) return section('Last hour', null, note(`No graphs: ${extraError.message}.`));
  return section('Last hour', null, graphRow(extra, ...metrics));
}

// graphRow shows some metrics of a series, which is null while it loads.
export const graphRow = (series, ...metrics) =>
  h('div', {class: 'graphs'}, metrics.map(metric => graph(metric, series?.[metric] ?? [], series !== null)));

// graph draws values from the oldest to the newest. A negative value is a gap.
function graph(metric, values, isLoaded) {
  const {title, format} = graphMetrics[metric];
  const peak = Math.max(0, ...values);
  const now = values.at(-1) >= 0 ? format(values.at(-1)) : '–';
  const range = values.length > 0 ? `peak ${format(peak)}` : isLoaded ? 'not measured' : '';
  const runs = runsOf(values, peak);
  return h('figure', {class: `card graph ${metric}`},
    h('figcaption', {}, h('span', {}, title), h('b', {}, now), h('small', {}, range)),
    svg('svg', {viewBox: `0 0 ${graphPoints - 1} ${graphHeight}`, preserveAspectRatio: 'none', 'aria-hidden': 'true'},
      svg('path', {
        class: 'area',
        d: runs.map(run => `M${run[0][0]} ${graphHeight}L${run.join('L')}V${graphHeight}z`).join(''),
      }),
      svg('path', {class: 'curve', d: runs.map(run => `M${run.join('L')}h0`).join('')}),
      runs.length > 0 && svg('path', {class: 'dot', d: `M${runs.at(-1).at(-1)}h0`})),
    h('div', {class: 'axis', 'aria-hidden': 'true'}, h('span', {}, '1 h ago'), h('span', {}, 'now')));
}

// runsOf returns the points of each stretch without a gap.
function runsOf(values, peak) {
  const runs = [[]];
  values.forEach((value, i) => {
    const y = graphHeight * (1 - 0.92 * value / (peak || 1));
    if (value < 0) runs.push([]);
    else runs.at(-1).push([graphPoints - values.length + i, y.toFixed(1)]);
  });
  return runs.filter(run => run.length > 0);
}
