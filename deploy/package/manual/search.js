// This file ranks the manual's sections for a query. page.js is the user interface.
"use strict";

const stopWords = new Set((
  "a about also am an and another any anyone anything are as at be been but by can could did do does doesn don each every " +
  "everything for from go goes had happen happens has have here how i if in instead into is isn it its just make many me mean " +
  "means much must my now of on only or our s should so some something still t than that the their them then there these " +
  "they this those to too us very want was we were what when where whether which while who why will with won would you your").split(" "));

// stem removes common English endings, so that "rotate", "rotated" and "rotation" match.
function stem(word) {
  return word
    .replace(/(?<=..)ies$|(?<=..)ied$/, "y").replace(/(?<=..[^su])s$/, "")
    .replace(/(?<=...)(ing|ed)$/, "").replace(/(?<=....)(ation|ion|ment|ate|at)$/, "")
    .replace(/(?<=...)e$/, "").replace(/(?<=..)([a-z])\1$/, "$1");
}

// synonyms holds groups of words that can stand for one another. The manual uses one term for each
// thing, which a new reader does not know yet.
const synonyms = [
  "add create register onboard", "remove delete", "change edit update switch", "rotate replace renew", "get got obtain receive request",
  "list show see view", "verify validate check", "revoke invalidate cancel", "reject refuse deny", "enable turn", "move migrate",
  "install deploy setup", "rollback downgrade", "restore recover", "leak stolen compromise", "unavailable down outage unreachable",
  "client service app application", "user person employee someone", "replica instance", "token jwt", "tls https ssl",
  "configuration config setting", "lifetime ttl expire expiry long", "permission policy privilege", "slow latency",
  "health healthy ready", "retention keep kept", "fail error wrong broken",
  "throughput performance fast", "memory ram", "kubernetes k8s", "several multiple two", "supported compatibility tested",
].map(group => group.split(" ").map(stem));

const synonymsOf = word => synonyms.find(group => group.includes(word))?.filter(other => other !== word) ?? [];

const termsOfWord = new Map(); // a cache, because most words recur

// terms returns the stems of the words in text. An identifier such as max_ttl or SignetRedisAway
// counts both as a whole and as its parts, and a verb such as "roll it back" counts as its noun.
function terms(text) {
  // Only a person can stand inside "sign a user in", because "sign tokens in Vault" is not a login.
  text = text.replace(/\b(?:log|sign)(?:s|g?ed|g?ing)?((?: (?:a|the|all|my))? (?:users?|them|people|someone|everyone))?[ -](in|out)\b/gi, "log$2$1");
  text = text.replace(/\b(log|roll|back|set)(?:s|g?ed|[gt]?ing)?((?: \w+){0,2}?) (out|back|up)\b/gi, (phrase, verb, object, particle) =>
    /^(logout|rollback|backup|setup)$/i.test(verb + particle) ? verb + particle + object : phrase);
  return (text.match(/\d+(\.\d+)+|[\p{L}\d_]+/gu) ?? []).flatMap(word => {
    if (!termsOfWord.has(word)) {
      const parts = new Set([word, ...word.split(/_|(?<=[a-z]{2})(?=[A-Z])/)].map(part => part.toLowerCase()));
      termsOfWord.set(word, [...parts].filter(part => part && !stopWords.has(part)).map(stem));
    }
    return termsOfWord.get(word);
  });
}

// A Bag counts terms.
class Bag extends Map {
  length = 0;

  add(words) {
    for (const word of words) this.set(word, this.count(word) + 1);
    this.length += words.length;
    return this;
  }

  // discount makes words that were added count only half.
  discount(words) {
    for (const word of words) if (this.count(word) >= 1) this.set(word, this.count(word) - 0.5);
    return this;
  }

  count(word) { return this.get(word) ?? 0; }
}

// textOf returns an element's text, with a separator between the cells of a table row.
function textOf(element) {
  return element.cells ? [...element.cells].map(cell => cell.textContent).join(" · ") : element.textContent;
}

// weightOf returns the factor for the score of the section under the given headings. Task pages
// come first. The changelog and the contributors' pages touch on every topic, so they come last,
// unless no other page matches even half as well.
function weightOf(headings) {
  const under = pattern => headings.some(heading => pattern.test(heading.id));
  if (under(/^(CHANGELOG|CONTRIBUTING|docs\/contributing\/)/)) return 0.5;
  if (under(/\/reference\b|^docs\/(examples\/)?README\.md:/)) return 0.85;
  // Runbooks and these guides each cover a special case.
  if (under(/\/(alerts|dpop|mtls|third-parties|migration)\.md:/)) return 0.85;
  return 1;
}

// readSections divides the pages at their headings. A section's passages are its paragraphs,
// list items, table rows and code blocks.
function readSections() {
  const sections = new Map();
  for (const page of document.querySelectorAll("article > .text")) {
    const outline = [];
    let section;
    for (const element of page.querySelectorAll("h1, h2, h3, h4, li, tr, :not(li) > p, :not(li) > pre")) {
      const words = terms(textOf(element));
      if (/^H\d$/.test(element.tagName)) {
        outline.length = element.tagName[1] - 1;
        section = {
          heading: element, page: outline[0] ?? element, passages: [], title: new Bag().add(words), body: new Bag(), links: new Bag(),
          parents: new Bag().add(outline.flatMap(heading => terms(heading.textContent))),
          weight: weightOf(outline.concat(element)),
        };
        if (outline.length === 0) sections.set(page.parentElement.id, section);
        sections.set(element.id, section);
        outline.push(element);
      } else if (section) {
        // A cross-reference names a topic that another section explains.
        const linked = [...element.querySelectorAll("a[href^='#']")].flatMap(link => terms(link.textContent));
        section.passages.push({element, words: new Bag().add(words).discount(linked), sequence: ` ${words.join(" ")} `});
        if (!element.parentElement.closest("li")) section.body.add(words).discount(linked);
      }
    }
  }
  // The text of a link describes its target, often in other words than the target uses.
  for (const link of document.querySelectorAll(".text a[href^='#']")) {
    const target = sections.get(link.hash.slice(1));
    target?.links.add(terms(link.textContent).filter(word => !target.links.has(word)));
  }
  return [...new Set(sections.values())];
}

// The parameters of BM25 have their usual values (Robertson and Zaragoza, 2009).
const k1 = 1.2, b = 0.75;

const averageLength = bags => bags.reduce((sum, bag) => sum + bag.length, 0) / bags.length;

// An Index ranks sections by BM25F. One row of a long table can be the answer, so a section also
// gains the score of its best passage.
class Index {
  sections = readSections();
  sectionLength = averageLength(this.sections.map(s => s.body));
  passageLength = averageLength(this.sections.flatMap(s => s.passages.map(p => p.words)));
  sectionsWith = this.sections.reduce((bag, s) => bag.add([...new Set([...s.title.keys(), ...s.body.keys()])]), new Bag());

  // expand returns the terms to look for. An unknown word may be unfinished, so it stands for the
  // most common term that it begins. Typing can also pass the end of a stem, as in "rotatio".
  expand(query) {
    const known = this.sectionsWith;
    const complete = word => [...known.keys()]
      .filter(term => term.startsWith(word) || (term.length >= 4 && word.startsWith(term) && word.length - term.length <= 4))
      .sort((x, y) => known.count(y) - known.count(x))[0];
    const words = new Set(terms(query).map(word => known.has(word) || synonymsOf(word).length > 0 ? word : complete(word)).filter(Boolean));
    if (words.size > 1) words.delete("signet"); // every page is about it
    return [...words];
  }

  // rarity returns a term's inverse document frequency. The square root keeps one unusual word from
  // outweighing the rest of a question.
  rarity(word) {
    const n = this.sectionsWith.count(word);
    return Math.sqrt(Math.log(1 + (this.sections.length - n + 0.5) / (n + 0.5)));
  }

  // search returns the sections that have any of the words, best first, each with its best passage.
  search(words) {
    const rarities = words.map(word => this.rarity(word));
    // Each word counts once: as itself or, for less, as a synonym.
    const readings = words.map((word, i) => [
      [word, rarities[i]],
      ...synonymsOf(word).map(other => [other, 0.7 * Math.min(rarities[i], this.rarity(other))]),
    ]);
    const wanted = new Set(readings.flat().map(([word]) => word));
    const bm25 = frequency => readings.reduce((sum, choices) =>
      sum + Math.max(...choices.map(([word, rarity]) => rarity * (k1 + 1) / (1 + k1 / frequency(word)))), 0);
    const normalized = (bag, word, average) => bag.count(word) / (1 - b + b * bag.length / average);
    // Words that are adjacent in both the query and the passage are probably a phrase.
    const phrases = ({sequence}) => words.reduce((sum, word, i) =>
      sum + (i > 0 && sequence.includes(` ${words[i - 1]} ${word} `) ? Math.min(rarities[i - 1], rarities[i]) : 0), 0);

    return this.sections.flatMap(section => {
      const {title, links, parents, body, passages} = section;
      const score = bm25(word => 4 * title.count(word) + 2 * links.count(word) + parents.count(word) + normalized(body, word, this.sectionLength));
      if (score === 0) return [];
      // A passage seldom repeats the subject of its section.
      const subject = word => title.count(word) + links.count(word) + parents.count(word);
      const scores = passages.map(p => phrases(p) + bm25(word => subject(word) + normalized(p.words, word, this.passageLength)));
      const best = Math.max(0, ...scores);
      // A heading fits better the less it says beyond the query.
      const fit = [...title.keys()].filter(word => wanted.has(word)).length / (title.size + 1);
      // A reader who asks for a section by its headings wants it, whatever its weight.
      const named = fit >= 0.3 && words.every(word => title.has(word) || parents.has(word));
      const weight = (named ? 1 : section.weight) * (1 + fit / 4);
      return {section, passage: passages[scores.indexOf(best)]?.element, score: weight * (score + best)};
    }).sort((x, y) => y.score - x.score);
  }
}
