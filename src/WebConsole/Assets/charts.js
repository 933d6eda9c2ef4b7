// Draws the elements that have data-chart with Apache ECharts. Labels may be keys, so they are drawn on the canvas or escaped.
'use strict';

const SERIES_COLORS = ['#3b82f6', '#14b8a6', '#f59e0b', '#a855f7', '#ec4899', '#84cc16', '#06b6d4', '#f97316'];
const SHORTEST_TIME_AXIS_MS = 60_000;
const charts = new Map();

const round = value => Number(value.toPrecision(3)).toLocaleString('en');
const clock = millis => new Date(millis).toISOString().slice(11, 19);
const style = name => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

const units = {
  count: round,
  micros: value => (value >= 1e6 ? `${round(value / 1e6)} s` : `${round(value / 1000)} ms`),
  bytes(value) {
    const power = value < 1 ? 0 : Math.floor(Math.log2(value) / 10);
    return `${round(value / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'][power]}`;
  },
};

function commonOptions() {
  const text = { color: style('--muted'), fontSize: 11, fontFamily: style('--bs-body-font-family') };
  return {
    text,
    axis: { axisLine: { lineStyle: { color: style('--line') } }, axisTick: { show: false } },
    tooltip: { confine: true, backgroundColor: style('--surface'), borderColor: style('--line'), textStyle: { color: style('--text') } },
  };
}

function lineOptions(data) {
  const { text, axis, tooltip } = commonOptions();
  const format = units[data.unit];
  const first = Math.min(data.now - SHORTEST_TIME_AXIS_MS, ...data.series.map(series => series.data[0]?.[0] ?? data.now));
  const highest = Math.max(0, ...data.series.map(series => Math.max(0, ...series.data.map(([, value]) => value ?? 0))));
  const isFlat = highest === 0;
  return {
    animation: false,
    useUTC: true,
    color: SERIES_COLORS,
    grid: { left: 14, right: 16, top: 6, bottom: 30, outerBoundsMode: 'same' },
    legend: { type: 'scroll', bottom: 2, icon: 'circle', itemWidth: 8, itemHeight: 8, textStyle: text, pageTextStyle: text },
    tooltip: { ...tooltip, trigger: 'axis', valueFormatter: value => (value == null ? '–' : format(value)) },
    xAxis: { ...axis, type: 'time', min: first, max: data.now, splitNumber: 3, axisLabel: { ...text, hideOverlap: true } },
    yAxis: {
      type: 'value',
      max: isFlat ? { count: 3, micros: 3000, bytes: 3072 }[data.unit] : null,
      splitNumber: 3,
      // Steps of bytes are powers of two, so that their labels are round.
      interval: data.unit === 'bytes' && !isFlat ? 2 ** Math.ceil(Math.log2(highest / 4)) : null,
      axisLabel: { ...text, formatter: format, showMaxLabel: data.unit !== 'bytes' },
      splitLine: { lineStyle: { color: style('--line') } },
    },
    series: data.series.map(series => ({
      ...series,
      id: series.name,
      type: 'line',
      lineStyle: { width: 1.6 },
      // Under light traffic, a latency may have no neighbor to which a line could lead. It is drawn as a dot.
      symbol: 'circle',
      showAllSymbol: true,
      symbolSize: (_, { dataIndex: i }) => ((series.data[i - 1]?.[1] ?? series.data[i + 1]?.[1] ?? null) === null ? 5 : 0),
    })),
  };
}

function heatOptions(data, width) {
  const { text, axis, tooltip } = commonOptions();
  const columns = data.times.length - 1;
  const escape = echarts.format.encodeHTML;
  // The color follows the square root, so that warm ranges can be seen beside a hot one.
  const cells = data.values.flatMap((value, i) => (value > 0 ? [[i % columns, Math.floor(i / columns), value, Math.sqrt(value)]] : []));
  const indexes = count => Array.from({ length: count }, (_, i) => i);
  const labelWidth = Math.min(210, width / 3.5);
  return {
    animation: false,
    grid: { left: labelWidth + 20, right: 16, top: 14, bottom: 30, show: true, borderWidth: 0, backgroundColor: style('--heat-0') },
    tooltip: {
      ...tooltip,
      formatter: ({ value: [column, row, value] }) => `<b>${units[data.unit](value)}${data.suffix}</b><br>`
        + `from ${escape(data.labels[row])}<br>to ${escape(data.labels[row + 1])}<br>`
        + `${clock(data.times[column])} to ${clock(data.times[column + 1])} UTC`,
    },
    xAxis: { ...axis, type: 'category', data: indexes(columns), axisLabel: { ...text, formatter: i => `  ${clock(data.times[i])}  ` } },
    yAxis: {
      ...axis,
      type: 'category',
      inverse: true,
      data: indexes(data.keys.length - 1),
      // At most 20 labels. ECharts would choose so many that they touch.
      axisLabel: {
        ...text, width: labelWidth, overflow: 'truncate', interval: Math.floor(data.keys.length / 20), formatter: i => data.labels[i],
      },
    },
    visualMap: {
      show: false,
      dimension: 3,
      min: 0,
      max: cells.reduce((max, cell) => Math.max(max, cell[3]), 0) || 1,
      inRange: { color: indexes(5).map(i => style(`--heat-${i}`)) },
    },
    series: [{ type: 'heatmap', data: cells, progressive: 0, emphasis: { itemStyle: { borderColor: style('--text') } } }],
  };
}

// A click into the heat map opens the regions of a row. A drag zooms into a rectangle.
function navigateByMouse(element, chart) {
  const box = Object.assign(document.createElement('div'), { className: 'selection', hidden: true });
  element.append(box);
  const pointOf = event => [event.clientX - element.getBoundingClientRect().left, event.clientY - element.getBoundingClientRect().top];
  let start = null;
  element.addEventListener('pointerdown', event => {
    start = event.button === 0 && chart.containPixel('grid', pointOf(event)) ? pointOf(event) : null;
  });
  for (const name of ['pointerleave', 'pointercancel'])
    element.addEventListener(name, () => ([start, box.hidden] = [null, true]));
  element.addEventListener('pointermove', event => {
    if (!start)
      return;
    const [x, y] = pointOf(event);
    box.hidden = false;
    box.style.cssText = `left: ${Math.min(x, start[0])}px; top: ${Math.min(y, start[1])}px;`
      + `width: ${Math.abs(x - start[0])}px; height: ${Math.abs(y - start[1])}px`;
  });
  element.addEventListener('pointerup', event => {
    if (!start)
      return;
    const { keys, times } = JSON.parse(element.dataset.chart);
    const end = pointOf(event);
    const corners = [start, end].map(point => chart.convertFromPixel('grid', point));
    const borders = (axis, all) => {
      const [low, high] = corners.map(corner => Math.max(0, Math.min(all.length - 2, corner[axis]))).sort((a, b) => a - b);
      return [all[low], all[high + 1]];
    };
    const [[from, to], [firstKey, endKey]] = [borders(0, times), borders(1, keys)];
    const isClick = Math.hypot(end[0] - start[0], end[1] - start[1]) < 5;
    const metric = new URLSearchParams(location.search).get('metric') ?? '';
    [start, box.hidden] = [null, true];
    // A rectangle that reaches the newest column stays live.
    location.href = isClick
      ? `regions?${new URLSearchParams({ start: firstKey, end: endKey })}`
      : `heat?${new URLSearchParams({ metric, start: firstKey, end: endKey, from, to: to === times.at(-1) ? '' : to })}`;
  });
}

function drawAll() {
  for (const [element, { chart, observer }] of charts) {
    if (!element.isConnected) {
      observer.disconnect();
      chart.dispose();
      charts.delete(element);
    }
  }
  for (const element of document.querySelectorAll('[data-chart]')) {
    const data = JSON.parse(element.dataset.chart);
    const isNew = !charts.has(element);
    if (isNew) {
      const chart = echarts.init(element);
      const observer = new ResizeObserver(() => chart.resize());
      observer.observe(element);
      charts.set(element, { chart, observer });
    }
    const { chart } = charts.get(element);
    chart.setOption(data.type === 'heat' ? heatOptions(data, element.clientWidth) : lineOptions(data), { replaceMerge: 'series' });
    if (isNew && data.type === 'heat')
      navigateByMouse(element, chart);
  }
}

document.addEventListener('console:update', drawAll);
document.addEventListener('console:theme', drawAll);
drawAll();
