"use strict";
// Draws the charts from the data embedded in the page, and redraws them when the theme, the width or the choice of
// runs changes, and before printing. The tables contain the same figures.
(() => {
  const data = JSON.parse(document.getElementById("data").textContent);
  const root = document.documentElement;
  const dashes = [[], [9, 6], [3, 4], [12, 4, 3, 4]]; // as in the style sheet; further runs reuse them with thick lines
  const printWidth = 700; // in pixels; the style sheet scales charts to the paper
  let printing = false;
  let percentile = data.latency;
  let sweep = 0;
  let plots = [];

  // Each target has its own color. If every file has one target, each file has. Dashes distinguish runs of the same color.
  const colors = 8, unique = list => [...new Set(list)];
  const letters = unique(data.runs.map(run => run.letter));
  // Named rows come with colors of their own.
  const byRow = data.runs.some(run => run.rowColor != null);
  // So do the runs of a short sweep, but a line that joins several of them has the color of its target.
  const lineColor = run => data.shortSweep ? undefined : run.rowColor;
  const byFile = !byRow && letters.length > 1 && letters.every(letter => unique(data.runs.filter(run => run.letter === letter).map(run => run.target)).length === 1);
  const side = line => byFile ? line.letter : line.target, sides = unique(data.runs.map(side));
  const mark = lines => {
    const scenario = line => byFile ? line.others : line.letter + line.others, scenarios = unique(lines.map(scenario));
    for (const line of lines) {
      const at = line.rowColor ?? sides.indexOf(side(line));
      line.color = at % colors;
      line.dash = (scenarios.indexOf(scenario(line)) + Math.floor(at / colors) * scenarios.length) % colors;
      line.name = [`${line.letter} ${line.target}`.trim(), line.others].filter(Boolean).join(", ");
    }
  };
  const others = (run, setting) => run.settings.filter(s => s.text && s.name !== setting).map(s => s.text).join(", ");
  data.runs.forEach(run => run.others = run.row ?? others(run));
  mark(data.runs);

  // spread picks a limited number of evenly spaced items, including the first and the last.
  const spread = (list, most) => list.length <= most ? list : Array.from({ length: most }, (_, i) => list[Math.floor(i * (list.length - 1) / (most - 1))]);
  // Each run has a solid line unless an earlier one of its color is drawn too. The tables show the same lines.
  const dash = drawn => {
    data.runs.forEach(run => run.dash = 0);
    drawn.forEach((run, i) => run.dash = drawn.slice(0, i).filter(other => other.color === run.color).length % colors);
    document.querySelectorAll("[data-line]").forEach(element => {
      const { color, dash } = data.runs[element.dataset.line];
      element.setAttribute("class", `${element.matches(".key") ? "key " : ""}c${color} d${dash}`);
    });
  };
  if (byFile) document.querySelectorAll("[data-file]").forEach(letter => letter.classList.add("c" + sides.indexOf(letter.dataset.file) % colors));

  // A sweep plots throughput and latency against a setting, with a line for each target and file whose other settings stayed the same.
  const sweeps = unique(data.runs.flatMap(run => run.settings.filter(s => s.number != null).map(s => s.name))).map(setting => {
    const families = new Map();
    for (const run of data.runs) {
      const x = run.settings.find(s => s.name === setting).number;
      if (x == null) continue; // a closed loop has no offered rate
      // A line stays within its row: two rows are separate loads, even if they differ in one number.
      const words = [run.rowName, others(run, setting)].filter(Boolean).join(", ");
      const line = { letter: run.letter, target: run.target, rowColor: lineColor(run), others: words, runs: [] }, key = JSON.stringify(line);
      if (!families.has(key)) families.set(key, line);
      families.get(key).runs.push({ x, disturbed: run.disturbed, ...run.medians });
    }
    const all = [...families.values()].filter(line => line.runs.length > 1), lines = spread(all, 12);
    if (unique(lines.map(line => line.others)).length === 1) lines.forEach(line => line.others = "");
    mark(lines);
    for (const line of lines) {
      line.runs.sort((a, b) => a.x - b.x);
      for (const field of ["x", "rate", "p50", "p99"]) line[field] = line.runs.map(run => run[field]);
    }
    return { setting, lines, left: all.length - lines.length, most: Math.max(0, ...lines.map(line => line.runs.length)) };
  }).filter(({ lines }) => lines.length).sort((a, b) => b.most - a.most);
  if (!sweeps.length) document.querySelector("[aria-labelledby=sweep]").remove();
  // offer adds a radio button for each name to an element, and returns the buttons.
  let offers = 0;
  const offer = (place, names, chosen, choose) => {
    const group = "offer" + offers++;
    return names.map((name, i) => {
      const label = place.appendChild(document.createElement("label")), onchange = () => { choose(i); draw(); };
      const button = Object.assign(document.createElement("input"), { type: "radio", name: group, checked: i === chosen, hidden: names.length === 1, onchange });
      label.append(button, name);
      return button;
    });
  };
  if (sweeps.length) offer(document.getElementById("sweep-choice"), sweeps.map(({ setting }) => setting), 0, i => sweep = i);

  const boxes = [...document.querySelectorAll("[data-run]")];
  const tick = ids => boxes.forEach(box => box.checked = ids.includes(+box.dataset.run));
  tick(data.featured);
  // A scenario's button selects its runs, and stays on while exactly these are selected.
  const choices = [...document.querySelectorAll("[data-choices]")].map(place =>
    offer(place, data.choices.map(({ name }) => name), -1, i => tick(data.choices[i].runs)));
  const showChoice = () => {
    const ticked = boxes.filter(box => box.checked).map(box => box.dataset.run).join();
    choices.forEach(buttons => buttons.forEach((button, i) => button.checked = data.choices[i].runs.join() === ticked));
  };
  const drawn = () => boxes.filter(box => box.checked).map(box => data.runs[+box.dataset.run]);

  const css = name => getComputedStyle(root).getPropertyValue(name).trim();
  const color = line => css(line.color === colors ? "--s2" : "--c" + line.color);
  const digits = v => v.toLocaleString("en", { maximumSignificantDigits: 3, useGrouping: v >= 1000 });
  const time = us => us == null ? "–" : us >= 1e6 ? digits(us / 1e6) + " s" : us >= 1e3 ? digits(us / 1e3) + " ms" : digits(us) + " µs";
  const rate = v => v == null ? "–" : Math.round(v).toLocaleString("en");
  const short = v => v >= 1e6 ? digits(v / 1e6) + " M" : v >= 1e3 ? digits(v / 1e3) + " k" : digits(v);
  const bytes = v => v >= 1 << 20 ? digits(v / (1 << 20)) + " MiB" : v >= 1024 ? digits(v / 1024) + " KiB" : v + " B";
  // nines returns the percentile of a position on the axis, which is 1/(1-q): 1000 is 99.9 %.
  const nines = x => {
    if (x == null) return "–";
    const decimals = Math.max(0, Math.ceil(Math.log10(x) - 1e-9) - 2);
    return (100 * (1 - 1 / x)).toFixed(decimals) + " %";
  };

  const axis = values => ({
    size: 34, stroke: css("--dim"), font: "12px system-ui, sans-serif",
    grid: { stroke: css("--line"), width: 1 }, ticks: { stroke: css("--line"), width: 1 }, values,
    filter: (u, splits) => splits, // uPlot's default for logarithmic axes drops labels even if they fit
  });
  // alone lists the points that no line reaches. A value is undefined, not null, at an x that only other runs have.
  const alone = (u, index) => {
    const told = u.data[index].map((v, i) => [v, i]).filter(([v]) => v !== undefined);
    return told.filter(([v], k) => v != null && told[k - 1]?.[0] == null && told[k + 1]?.[0] == null).map(([v, i]) => i);
  };
  // afterGaps adds the first point after each gap. It has the requests that waited for an outage to end, and the gap clips its line.
  const afterGaps = (u, index) => {
    const told = u.data[index].map((v, i) => [v, i]).filter(([v]) => v !== undefined);
    return unique([...alone(u, index), ...told.filter(([v], k) => v != null && told[k - 1]?.[0] === null).map(([, i]) => i)]);
  };
  const named = line => {
    const label = document.createElement("span"), name = document.createElement("bdi");
    label.innerHTML = `<svg class="key c${+line.color} d${+line.dash}" aria-hidden="true"><path d="M0 3h26"/></svg>`;
    name.textContent = line.name;
    label.append(name);
    return label;
  };
  // Dots have less ink than dashes, and are drawn a little wider.
  const thickness = line => (line.dash < dashes.length ? 2 : 4.5) + (line.dash % dashes.length === 2 ? .8 : 0);
  const series = (line, value) => ({
    label: named(line), value, stroke: color(line), width: thickness(line), dash: dashes[line.dash % dashes.length], spanGaps: false,
    points: { show: false, filter: alone, size: 6, fill: color(line) },
  });

  // powers are the ticks of a logarithmic axis: one per decade, fewer for a wide range and more for a narrow one.
  const powers = (u, index, from, to) => {
    const decades = Math.log10(to / from), all = [];
    for (let e = Math.floor(Math.log10(from)); e <= Math.ceil(Math.log10(to)); e += Math.ceil(decades / 8))
      for (const m of decades < 3 ? [1, 2, 5] : [1]) {
        const v = m * Math.pow(10, e);
        if (v >= from && v <= to) all.push(v);
      }
    return all;
  };

  // snug is a logarithmic scale that ends at 1, 2 or 5 times a power of ten. uPlot's default ends at a power, which can waste half the chart.
  const steps = v => [.5, 1, 2, 5, 10, 20].map(m => m * Math.pow(10, Math.floor(Math.log10(v))));
  const around = (low, high) => low > 0 ? [steps(low).findLast(v => v < low), steps(high).find(v => v > high)] : [1, 10];
  const snug = { distr: 3, range: (u, low, high) => around(low, high) };

  const chart = (id, x, ys, options) => {
    const place = document.getElementById(id);
    if (!place) return;
    place.replaceChildren();
    delete place.dataset.at;
    const part = place.closest(".three") ? 3 : 1;
    const width = printing ? printWidth / part : place.clientWidth - (part > 1 ? 0 : 16), narrow = width < 480;
    const u = new uPlot({
      width, height: narrow || printing ? 260 : 340, padding: [10, narrow ? 32 : 36, 0, 0], cursor: { y: false, focus: { prox: 24 } }, focus: { alpha: .3 },
      legend: { live: true, markers: { show: false } }, ...options,
      hooks: { ...options.hooks, ready: [u => {
        // Record the plot's position, for tests that examine its pixels.
        const box = u.over.getBoundingClientRect();
        place.dataset.plot = [box.left, box.top + scrollY, box.width, box.height].map(Math.round).join(" ");
      }], setCursor: [u => u.cursor.idx == null ? delete place.dataset.at : place.dataset.at = u.cursor.idx, ...options.hooks?.setCursor ?? []] },
    }, [x, ...ys], place);
    plots.push(u);
    place.onkeydown = event => {
      const step = { ArrowRight: 1, ArrowLeft: -1 }[event.key];
      if (!step) return;
      event.preventDefault();
      const at = u.cursor.idx == null ? (step > 0 ? -1 : x.length) : u.cursor.idx;
      const to = Math.min(x.length - 1, Math.max(0, at + step));
      u.setCursor({ left: u.valToPos(x[to], "x"), top: 10 });
    };
    place.onblur = () => u.setCursor({ left: -10, top: -10 });
    place.dataset.curves = ys.filter(y => y.some(v => v != null)).length;
  };

  // hollow marks the points of disturbed runs, each given as [x, y], by clearing their middle.
  const hollow = (u, points) => points.filter(([, y]) => y != null).forEach(([x, y]) => {
    u.ctx.save();
    u.ctx.globalCompositeOperation = "destination-out";
    u.ctx.globalAlpha = 1;
    u.ctx.fillStyle = "#000";
    u.ctx.beginPath();
    u.ctx.arc(u.valToPos(x, "x", true), u.valToPos(y, "y", true), 2.5 * devicePixelRatio, 0, 2 * Math.PI);
    u.ctx.fill();
    u.ctx.restore();
  });
  const dots = line => ({ show: true, size: 8, fill: color(line) });

  // bands marks the times of a run's events, such as a snapshot.
  const bands = (u, runs) => {
    runs.forEach(run => run.events.forEach(([from, to]) => {
      const { left, top, width, height } = u.bbox, end = left + width;
      const begin = Math.min(end, Math.max(left, u.valToPos(from, "x", true)));
      const over = Math.min(end, Math.max(begin + 2 * devicePixelRatio, u.valToPos(to, "x", true)));
      u.ctx.save();
      u.ctx.fillStyle = run.color == null ? css("--dim") : color(run);
      u.ctx.globalAlpha = .14;
      u.ctx.fillRect(begin, top, over - begin, height);
      u.ctx.globalAlpha = .6;
      u.ctx.fillRect(begin, top, devicePixelRatio, height);
      u.ctx.restore();
    }));
  };

  // briefly leaves the settings out of the names of runs if a button above the chart shows them.
  const briefly = runs => choices[0]?.some(button => button.checked)
    ? runs.map(run => ({ ...run, name: `${run.letter} ${run.target}`.trim() })) : runs;

  // machineAlone returns one gray line for the pauses of all runs, since a line for each would hide the targets.
  const machineAlone = runs => {
    const curve = data.axis.map((x, i) => Math.max(0, ...runs.map(run => run.machine?.[i] ?? 0)) || null);
    return curve.some(Boolean) ? [{ name: "the machine alone", color: colors, dash: 0, curve }] : [];
  };

  const percentiles = (id, field) => {
    const runs = briefly(drawn().filter(run => run[field]));
    if (field === "curve") runs.push(...machineAlone(runs));
    // The part of the axis that some curve reaches.
    let end = 1;
    runs.forEach(run => run[field].forEach((v, i) => { if (v != null) end = Math.max(end, i + 1); }));
    // The labels spread from 99 % to both sides, so that a narrow chart keeps that one.
    const marks = (u, to) => {
      const spaced = values => apart(values.filter(v => v <= to * 1.001), v => Math.abs(Math.log(v / 100)) / Math.log(to), 60 / (u.width - 96));
      return unique([...spaced([100, 10, 2]).reverse(), ...spaced([100, 1e3, 1e4, 1e5, 1e6, 1e7])]);
    };
    chart(id, data.axis.slice(0, end), runs.map(run => run[field].slice(0, end)), {
      scales: { x: { time: false, distr: 3, range: [1, data.axis[Math.max(end - 1, 20)]] }, y: snug },
      axes: [
        { ...axis((u, ticks) => ticks.map(nines)), splits: (u, i, from, to) => marks(u, to) },
        { ...axis((u, ticks) => ticks.map(time)), splits: powers, size: 64 },
      ],
      series: [{ label: "percentile", value: (u, v) => nines(v) }, ...runs.map(run => series(run, (u, v) => time(v)))],
    });
  };

  // faultsOf returns the faults of the runs in order. The logs of one run state the same faults, which count once.
  const faultsOf = runs => [...new Map(runs.flatMap(run => run.faults ?? []).map(f => [`${f.number} ${f.from}`, f])).values()].sort((a, b) => a.from - b.from);

  // labelFaults writes a label above each fault: with its name if all names fit, otherwise only its number. Crowded numbers take a second
  // row, and those that find no room in either are left out.
  const labelFaults = (u, faults) => {
    const { ctx, bbox } = u, px = devicePixelRatio;
    ctx.save();
    Object.assign(ctx, { fillStyle: css("--text"), font: `${11 * px}px system-ui, sans-serif`, textAlign: "left", textBaseline: "bottom" });
    const lefts = faults.map(f => Math.max(bbox.left, u.valToPos(f.from, "x", true))), end = (i, text) => lefts[i] + ctx.measureText(text).width + 3 * px;
    const names = faults.map(f => `${f.number} ${f.name}`), fit = names.every((name, i) => end(i, name) <= (lefts[i + 1] ?? ctx.canvas.width));
    const free = [0, 0];
    faults.forEach((f, i) => {
      const text = fit ? names[i] : String(f.number), row = free.findIndex(from => from <= lefts[i]);
      if (row < 0) return;
      ctx.fillText(text, lefts[i], bbox.top - (1 + 11 * row) * px);
      free[row] = end(i, text);
    });
    ctx.restore();
  };

  // The time axis has round seconds or, for a long run, round minutes.
  const clock = () => ({
    ...axis((u, ticks, index, space, step) => ticks.map(v => step >= 60 ? digits(v / 60) + " min" : digits(v) + " s")), space: 64,
    incrs: [.001, .002, .005, .01, .02, .05, .1, .2, .5, 1, 2, 5, 10, 20, 30, ...[1, 10, 100, 1e3, 1e4, 1e5, 1e6].flatMap(m => [60 * m, 120 * m, 300 * m])],
  });

  const upwards = { range: (u, low, high) => [0, high > 0 ? high * 1.08 : 1] };
  const overTime = (id, field, value, tick, y) => {
    const runs = briefly(drawn().filter(run => run.t));
    // Mode 2 extends a run's gaps over the x values that only other runs have.
    const joined = runs.length ? uPlot.join(runs.map(run => [run.t, run[field]]), runs.map(() => [0, 2])) : [[]];
    const faults = faultsOf(runs), during = v => unique(faults.filter(f => f.from <= v && v <= f.to).map(f => ", " + f.name)).join("");
    // Hundreds of intervals need a thinner line, or their dips merge.
    const line = run => ({
      ...series(run, (u, v) => value(v)), width: thickness(run) * (run.t.length > 300 ? .6 : 1),
      points: { show: false, filter: afterGaps, size: 5, fill: color(run) },
    });
    chart(id, joined[0], joined.slice(1), {
      // Two leading charts share the first screen.
      ...document.querySelector(".leading") ? { height: 230 } : {}, ...faults.length ? { padding: [24, 20, 0, 0] } : {},
      scales: { x: { time: false, range: (u, from, to) => [0, to || 1] }, y: y.scale },
      hooks: { drawClear: [u => bands(u, [...drawn(), { events: faults.map(f => [f.from, f.to]) }])], draw: [u => labelFaults(u, faults)] },
      axes: [clock(), { ...axis((u, ticks) => ticks.map(tick)), size: 64, ...y.axis }],
      series: [{ label: "time", value: (u, v) => v == null ? "–" : v.toFixed(1) + " s" + during(v) }, ...runs.map(line)],
    });
  };

  // apart returns values whose positions on an axis from 0 to 1 leave room for a label each.
  const apart = (values, place, room) => {
    const kept = [];
    for (const v of values) if (!kept.length || place(v) - place(kept[kept.length - 1]) >= room) kept.push(v);
    return kept;
  };

  // against plots each line against a setting, in three charts. Their shared legend shows the values under the cursor.
  const against = ({ setting, lines, left }) => {
    document.getElementById("sweep-left").textContent = left ? `${lines.length} lines are shown and ${left} are left out.` : "";
    const all = [...new Set(lines.flatMap(line => line.x))].sort((a, b) => a - b), least = all[0], most = all[all.length - 1];
    const logarithmic = least > 0 && most / least >= 8;
    const place = v => logarithmic ? Math.log(v / least) / Math.log(most / least) : (v - least) / (most - least);
    const text = v => setting === "payload" ? bytes(v) : ["delay", "deadline"].includes(setting) ? time(v * 1e6) : v >= 1e4 ? short(v) : v.toLocaleString("en");
    const room = 12 + 7 * Math.max(...all.map(v => text(v).length));
    const keys = document.getElementById("sweep-keys");
    const row = (kind, ...cells) => {
      const tr = document.createElement("tr");
      cells.forEach((cell, i) => tr.appendChild(document.createElement(i ? kind : "th")).append(cell));
      return tr;
    };
    const figures = [["rate", "put/s", rate, short], ["p50", "p50", time, time], ["p99", "p99", time, time]];
    const say = at => {
      const head = document.createElement("thead"), body = document.createElement("tbody");
      head.append(row("th", at == null ? "\u00a0" : `${setting} ${text(at)}`, ...figures.map(([, title]) => at == null ? "" : title)));
      lines.forEach(line => {
        const k = line.x.indexOf(at);
        body.append(row("td", named(line), ...figures.map(([field, , value]) => k < 0 ? "" : value(line[field][k]))));
      });
      keys.replaceChildren(head, body);
    };
    for (const [field, , , tick] of figures) {
      const joined = uPlot.join(lines.map(line => [line.x, line[field]]));
      const disturbed = lines.flatMap(line => line.runs.filter(run => run.disturbed).map(run => [run.x, run[field]]));
      chart("chart-sweep-" + field, joined[0], joined.slice(1), {
        legend: { show: false }, height: 260, hooks: { draw: [u => hollow(u, disturbed)], setCursor: [u => say(u.cursor.idx == null ? null : joined[0][u.cursor.idx])] },
        scales: { x: { time: false, distr: logarithmic ? 3 : 1, range: [least, most] }, y: field === "rate" ? upwards : snug },
        axes: [
          { ...axis((u, ticks) => ticks.map(text)), splits: u => apart(all, place, room / (u.width - 88)) },
          { ...axis((u, ticks) => ticks.map(tick)), size: 58, ...field === "rate" ? {} : { splits: powers } },
        ],
        series: [{}, ...lines.map(line => ({ ...series(line), points: dots(line) }))],
      });
    }
    say(null);
  };

  // ideal is the thin line of the highest possible answered rate.
  const ideal = label => ({ label: `— ${label}`, value: (u, v) => rate(v), stroke: css("--dim"), width: 1, points: { show: false } });
  const rates = { ...axis((u, ticks) => ticks.map(short)), size: 64 };

  // overload draws the writes answered in time by the offered rate, with a line for each target and file whose other settings are the same.
  const overload = () => {
    const runs = data.runs.filter(run => run.overload && !run.events.length), families = new Map();
    if (!runs.length) return;
    for (const run of runs.toSorted((a, b) => a.overload.due - b.overload.due)) {
      const line = { letter: run.letter, target: run.target, others: others(run, "due/s") }, key = JSON.stringify(line);
      if (!families.has(key)) families.set(key, { ...line, x: [], y: [], disturbed: [] });
      if (run.disturbed) families.get(key).disturbed.push([run.overload.due, run.medians.rate]);
      families.get(key).x.push(run.overload.due);
      families.get(key).y.push(run.medians.rate);
    }
    const lines = [...families.values()], capacities = unique(runs.map(run => run.overload.capacity));
    if (unique(lines.map(line => line.others)).length === 1) lines.forEach(line => line.others = "");
    mark(lines);
    const all = unique(lines.flatMap(line => line.x)).sort((a, b) => a - b), from = all[0] / 1.1, to = all.at(-1) * 1.1;
    const bends = unique([...all, ...capacities.filter(c => c > from && c < to)]).sort((a, b) => a - b);
    const joined = uPlot.join([...capacities.map(c => [bends, bends.map(x => Math.min(x, c || x))]), ...lines.map(line => [line.x, line.y])]);
    const times = v => capacities.length === 1 && capacities[0] ? ` (${digits(v / capacities[0])}×)` : "";
    const place = v => Math.log(v / from) / Math.log(to / from);
    chart("chart-overload", joined[0], joined.slice(1), {
      scales: { x: { time: false, distr: 3, range: [from, to] }, y: upwards }, hooks: { draw: [u => hollow(u, lines.flatMap(line => line.disturbed))] },
      axes: [{ ...axis((u, ticks) => ticks.map(v => short(v) + times(v))), splits: u => apart(all, place, 84 / (u.width - 100)) }, rates],
      series: [
        { label: "offered", value: (u, v) => v == null ? "–" : rate(v) + times(v) }, ...capacities.map(() => ideal("at best")),
        ...lines.map(line => ({ ...series(line, (u, v) => rate(v)), points: dots(line) })),
      ],
    });
  };

  // stall draws the writes answered in time over time, for all runs with a stall.
  const stall = () => {
    const runs = data.runs.filter(run => run.overload?.stall && run.t).map(run => ({ ...run }));
    if (!runs.length) return;
    if (unique(runs.map(run => run.others)).length === 1) runs.forEach(run => run.others = "");
    mark(runs);
    const full = unique(runs.map(({ overload: { due, capacity } }) => Math.min(due, capacity || due)));
    const [x, ...ys] = uPlot.join(runs.map(run => [run.t, run.ops]));
    const pauses = [...new Map(runs.map(run => [run.events.flat().map(s => s.toFixed(1)).join(), { events: run.events }])).values()];
    chart("chart-stall", x, [...full.map(v => x.map(() => v)), ...ys], {
      scales: { x: { time: false }, y: upwards }, hooks: { drawClear: [u => bands(u, pauses)] },
      axes: [clock(), rates],
      series: [
        { label: "time", value: (u, v) => v == null ? "–" : v.toFixed(1) + " s" }, ...full.map(() => ideal("full rate")),
        ...runs.map(run => series(run, (u, v) => rate(v))),
      ],
    });
  };

  // The percentiles that all open loops have. The chart first shows the percentile of the latency goal.
  const loadPercentiles = Object.keys(data.loads[0]?.points[0].latencies ?? {})
    .filter(name => data.loads.every(load => name in load.points[0].latencies)).sort((a, b) => a.slice(1) - b.slice(1));
  let loadPercentile = loadPercentiles.includes(data.loads[0]?.percentile) ? data.loads[0].percentile : "p99";
  if (data.loads.length) offer(document.getElementById("load-choice"), loadPercentiles, loadPercentiles.indexOf(loadPercentile), i => loadPercentile = loadPercentiles[i]);

  // loads draws latency by achieved throughput. Past saturation a higher offered rate achieves less, so a curve joins its points in the
  // order of their offered rates, not from left to right as uPlot would.
  const loads = () => {
    const lines = data.loads.map(({ run, settings, points }) => ({
      letter: data.runs[run].letter, target: data.runs[run].target, rowColor: lineColor(data.runs[run]), others: settings,
      points: points.map(point => ({ ...point, y: point.latencies[loadPercentile] })).filter(point => point.y > 0),
    })).filter(line => line.points.length);
    if (!lines.length) return;
    mark(lines);
    const x = unique(lines.flatMap(line => line.points.map(point => point.achieved))).sort((a, b) => a - b);
    const at = (line, v) => line.points.find(point => point.achieved === v);
    const bounds = unique(data.loads.filter(load => load.bound && load.percentile === loadPercentile).map(load => load.bound));
    const position = (u, point) => [u.valToPos(point.achieved, "x", true), u.valToPos(point.y, "y", true)];
    const path = line => u => {
      const stroke = new Path2D();
      line.points.forEach(point => stroke.lineTo(...position(u, point)));
      line.points.filter(point => point.best).map(point => position(u, point)).forEach(([left, top]) => {
        stroke.moveTo(left + 8 * devicePixelRatio, top);
        stroke.arc(left, top, 8 * devicePixelRatio, 0, 2 * Math.PI);
      });
      return { stroke };
    };
    const goals = u => bounds.forEach(bound => {
      const { ctx, bbox } = u, top = u.valToPos(bound, "y", true);
      ctx.save();
      Object.assign(ctx, { fillStyle: css("--text"), font: `${12 * devicePixelRatio}px system-ui, sans-serif`, textAlign: "left", textBaseline: "middle" });
      ctx.fillRect(bbox.left, top, bbox.width, devicePixelRatio);
      ctx.fillText("goal", bbox.left + bbox.width + 4 * devicePixelRatio, top);
      ctx.restore();
    });
    const logarithmic = x.at(-1) / x[0] >= 20;
    const roomy = (u, ...range) => apart(powers(u, ...range), v => Math.log(v) / Math.log(range[2] / range[1]), 44 / (u.width - 100));
    chart("chart-load", x, lines.map(line => x.map(v => at(line, v)?.y)), {
      scales: {
        x: { time: false, distr: logarithmic ? 3 : 1, range: logarithmic ? [x[0] / 1.15, x.at(-1) * 1.15] : [0, x.at(-1) * 1.05] },
        y: { distr: 3, range: (u, low, high) => around(Math.min(low, ...bounds), Math.max(high, ...bounds)) },
      },
      hooks: { draw: [goals, u => hollow(u, lines.flatMap(line => line.points.filter(point => point.disturbed).map(point => [point.achieved, point.y])))] },
      axes: [
        { ...axis((u, ticks) => ticks.map(v => short(v) + "/s")), space: 70, ...logarithmic ? { splits: roomy } : {} },
        { ...axis((u, ticks) => ticks.map(time)), splits: powers, size: 64 },
      ],
      series: [{ label: "achieved put/s", value: (u, v) => rate(v) }, ...lines.map(line => ({
        ...series(line, (u, v, index, i) => v == null ? "–" : `${time(v)}, ${rate(at(line, x[i]).offered)} offered`),
        paths: path(line), points: dots(line),
      }))],
    });
  };

  const draw = () => {
    plots.forEach(u => u.destroy());
    plots = [];
    dash(drawn());
    showChoice();
    loads();
    overload();
    stall();
    if (sweeps.length) against(sweeps[sweep]);
    percentiles("chart-percentiles", "curve");
    percentiles("chart-reads", "reads");
    overTime("chart-rate", "ops", rate, short, { scale: upwards });
    overTime("chart-latency", percentile, time, time, { scale: snug, axis: { splits: powers } });
    root.dataset.charts = plots.length;
    if (root.scrollWidth > root.clientWidth) root.dataset.overflow = root.scrollWidth - root.clientWidth;
  };

  boxes.forEach(box => box.addEventListener("change", draw));
  document.querySelectorAll("[name=p]").forEach(choice => {
    choice.checked = choice.value === percentile;
    choice.addEventListener("change", () => { percentile = choice.value; draw(); });
  });
  document.addEventListener("theme", draw);
  // A link to a collapsed section opens it.
  document.querySelectorAll(".status a").forEach(link => link.addEventListener("click", () => document.querySelector(link.hash).parentNode.open = true));
  let width = innerWidth;
  addEventListener("resize", () => { if (innerWidth !== width) { width = innerWidth; draw(); } });
  const print = (theme, is) => { printing = is; root.dataset.theme = theme; draw(); };
  let worn;
  addEventListener("beforeprint", () => { worn = root.dataset.theme; print("light", true); });
  addEventListener("afterprint", () => print(worn, false));
  draw();
})();
