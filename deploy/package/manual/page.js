
// This file adds the search box and the copy buttons, and marks the current page. The rest
// works without scripts.

const [form, query, results] = ["search", "query", "results"].map(id => document.getElementById(id));
const manualTitle = document.title;
let index; // built on first use, so that the page opens quickly

const create = (tag, properties) => Object.assign(document.createElement(tag), properties);

// excerpt returns the part of a passage that has the most matches, with those marked.
function excerpt(passage, words) {
  const length = 32, lead = 5; // in words
  const parts = textOf(passage).trim().split(/\s+/);
  const matches = parts.map(part => terms(part).filter(term => words.includes(term)));
  let start = 0, best = 0;
  for (let i = 0; i === 0 || i + length - lead <= parts.length; i++) {
    const count = new Set(matches.slice(i && i + lead, i + length - lead).flat()).size;
    if (count > best) [start, best] = [i, count];
  }
  const span = create("span", {textContent: start > 0 ? "… " : ""});
  parts.slice(start, start + length).forEach((part, i) => {
    span.append(matches[start + i].length > 0 ? create("mark", {textContent: part}) : part, " ");
  });
  if (start + length < parts.length) span.append("…");
  return span;
}

function resultLink({section, passage}, words) {
  const link = create("a", {href: "#" + section.heading.id});
  link.append(create("strong", {textContent: section.heading.textContent}));
  if (section.page !== section.heading) link.append(create("small", {textContent: section.page.textContent}));
  if (passage) link.append(excerpt(passage, words));
  link.addEventListener("click", event => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return; // opens a tab or window
    event.preventDefault();
    location.hash = link.hash;
    results.hidden = true;
    query.blur();
    document.querySelector(".found")?.classList.remove("found");
    section.heading.scrollIntoView();
    passage?.classList.add("found");
    if (passage?.getBoundingClientRect().top > innerHeight * 0.8) passage.scrollIntoView();
  });
  return link;
}

function showResults() {
  results.hidden = query.value.trim() === "";
  if (results.hidden) return results.replaceChildren();
  index ??= new Index();
  const words = index.expand(query.value);
  const links = index.search(words).slice(0, 20).map(result => resultLink(result, words));
  results.replaceChildren(...links.length > 0 ? links : [create("p", {textContent: "No results."})]);
  results.scrollTop = 0;
}

function showCurrentPage() {
  const page = document.getElementById(location.hash.slice(1))?.closest("article") ?? document.querySelector("article");
  document.title = `${page.querySelector("h1")?.textContent ?? page.id} · ${manualTitle}`;
  for (const link of document.querySelectorAll("#pages a")) {
    link.ariaCurrent = link.hash === "#" + page.id ? "page" : null;
    if (link.ariaCurrent) link.scrollIntoView({block: "nearest"});
  }
}

// textToCopy returns a block's text, or only its commands if it shows prompts and output. It omits
// the last newline, so that pasting a command does not run it.
function textToCopy({textContent: text}) {
  if (!text.startsWith("$ ")) return text.trimEnd();
  return text.match(/(?<=^\$ )(.*\\\n)*.*/gm).join("\n");
}

// copyButton returns an input element, because the search would index the label of a button.
function copyButton(code) {
  const button = create("input", {type: "button", className: "copy", value: "Copy"});
  button.addEventListener("click", async () => {
    try {
      await navigator.clipboard.writeText(textToCopy(code));
      button.value = "Copied";
    } catch { // a page that is served over plain HTTP has no clipboard
      getSelection().selectAllChildren(code);
      button.value = "Selected";
    }
    setTimeout(() => { button.value = "Copy"; }, 2000);
  });
  return button;
}

for (const code of document.querySelectorAll("pre > code")) code.after(copyButton(code));
form.hidden = false;
query.addEventListener("input", showResults);
query.addEventListener("focus", () => { results.hidden = !results.hasChildNodes(); });
form.addEventListener("submit", event => {
  event.preventDefault();
  results.querySelector("a")?.click();
});
form.addEventListener("keydown", event => {
  const stops = [query, ...results.querySelectorAll("a")];
  const step = {ArrowDown: 1, ArrowUp: -1}[event.key];
  if (step) {
    event.preventDefault();
    stops[stops.indexOf(document.activeElement) + step]?.focus();
  } else if (event.key === "Escape") {
    query.focus();
    results.hidden = true;
  }
});
document.addEventListener("pointerdown", event => {
  if (!form.contains(event.target)) results.hidden = true;
});
document.addEventListener("keydown", event => {
  if (event.key === "/" && document.activeElement !== query) {
    event.preventDefault();
    query.select();
    query.focus();
  }
});
addEventListener("hashchange", showCurrentPage);
showCurrentPage();
