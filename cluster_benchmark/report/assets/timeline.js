"use strict";
// Draws the timeline: the throughput of each second, and below it a bar for each event.
(() => {
  const { unit, took, rate, rows } = JSON.parse(document.getElementById("timeline-data").textContent);
  const svg = document.querySelector(".timeline"), left = 130, right = 970, top = 20, zero = 130, high = 17;
  const bottom = zero + 10 + high * rows.length;
  const x = second => left + (right - left) * second / Math.max(took, 1);
  const add = (name, attributes, text) => {
    const element = svg.appendChild(document.createElementNS("http://www.w3.org/2000/svg", name));
    for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
    if (text != null) element.textContent = text;
    return element;
  };
  svg.setAttribute("viewBox", `0 0 1000 ${bottom + 18}`);

  // At most five ticks above 0, spaced by 1, 2 or 5 times a power of ten.
  const most = Math.max(1, ...rate);
  let step = 1;
  for (let i = 0; most > 5 * step; i++) step *= [2, 2.5, 2][i % 3];
  const steps = Math.ceil(most / step), y = n => zero - (zero - top) * n / (steps * step);
  add("text", { x: left - 6, y: 11, "text-anchor": "end" }, unit);
  for (let n = 0; n <= steps; n++) {
    add("line", { x1: left, x2: right, y1: y(n * step), y2: y(n * step) });
    add("text", { x: left - 6, y: y(n * step) + 4, "text-anchor": "end" }, (n * step).toLocaleString("en"));
  }
  const pad = n => String(n).padStart(2, "0");
  const clock = s => s < 3600 ? `${Math.floor(s / 60)}:${pad(s % 60)}` : `${Math.floor(s / 3600)}:${pad(Math.floor(s / 60) % 60)}:${pad(s % 60)}`;
  const every = [1, 5, 10, 30, 60, 300, 900, 3600].find(seconds => took / seconds <= 12) ?? 21600;
  for (let at = 0; at <= took; at += every) {
    add("line", { x1: x(at), x2: x(at), y1: top, y2: bottom });
    add("text", { x: x(at), y: bottom + 14, "text-anchor": "middle" }, clock(at));
  }

  // Each second is drawn as one step. Beyond 600 steps their outline would hide the area.
  const path = `M${left} ${y(rate[0] ?? 0)}` + rate.map((n, i) => `V${y(n)}H${x(i + 1)}`).join("");
  add("path", { class: "c0 area" + (rate.length > 600 ? " dense" : ""), d: `${path}V${zero}H${left}Z` });
  if (rate.length <= 600) add("path", { class: "c0", d: path });
  rows.forEach(({ name, bars }, i) => {
    const up = zero + 10 + high * i;
    add("text", { x: left - 6, y: up + 11, "text-anchor": "end" }, name);
    for (const { from, to, about } of bars) {
      const bar = add("rect", { class: "c1", x: x(from), y: up, width: Math.max(1, x(to) - x(from)), height: 13, rx: 1 });
      bar.appendChild(document.createElementNS(svg.namespaceURI, "title")).textContent = about;
    }
  });
})();
