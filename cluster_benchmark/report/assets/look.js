"use strict";
// Shared by all pages of the suite. The theme follows the system until the reader picks one, and tables that scroll get a hint.
// A page with charts listens for the event "theme".
(() => {
  const root = document.documentElement, dark = matchMedia("(prefers-color-scheme: dark)");
  const wear = theme => {
    root.dataset.theme = theme;
    document.dispatchEvent(new Event("theme"));
  };
  wear(dark.matches ? "dark" : "light"); // before anything is shown
  dark.addEventListener("change", () => wear(dark.matches ? "dark" : "light"));
  const hint = box => {
    const more = [];
    if (box.scrollWidth > box.clientWidth + 1) more.push("sideways");
    if (box.scrollHeight > box.clientHeight + 1) more.push("down");
    if (!box.hint) box.before(box.hint = Object.assign(document.createElement("p"), { className: "hint" }));
    box.hint.textContent = more.length ? `Scroll ${more.join(" and ")} to see the rest` : "";
  };
  addEventListener("DOMContentLoaded", () => {
    document.getElementById("theme").addEventListener("click", () => wear(root.dataset.theme === "dark" ? "light" : "dark"));
    const sizes = new ResizeObserver(all => all.forEach(({ target }) => hint(target)));
    document.querySelectorAll(".wide").forEach(box => { hint(box); sizes.observe(box); });
  });
})();
