// The table of calls, the panel for one call, and the links between the parts of a page. It loads nothing, except updates
// and values if the server offers them.
"use strict";
(() => {
  const MOST = 25;
  const find = (selector, from = document) => from.querySelector(selector);
  const all = (selector, from = document) => [...from.querySelectorAll(selector)];
  const make = (tag, text, name) => {
    const made = document.createElement(tag);
    if (text !== undefined) made.textContent = text;
    if (name) made.className = name;
    return made;
  };
  // The state that must survive an update of a live page.
  const kept = { page: 0, sort: "order", down: false, filters: {}, call: null };
  let data = null;
  let order = [];

  const took = (ms) => {
    const [s, min, h] = [Math.floor(ms / 1e3), Math.floor(ms / 6e4), Math.floor(ms / 36e5)];
    if (ms < 0) return "–";
    if (ms < 1e3) return `${ms} ms`;
    if (ms < 6e4) return `${(ms / 1e3).toFixed(2)} s`;
    if (s < 7200) return `${min} min ${s % 60} s`;
    return s < 172800 ? `${h} h ${min % 60} min` : `${Math.floor(h / 24)} d ${h % 24} h`;
  };
  const nameOf = (row) => data.nodes[row[0]].name + (row[1] && `[${row[1].split(".").join(", ")}]`);
  const keys = { order: null, state: 2, cloud: 3, since: 4, queue: 5, ran: 6 };

  const chosen = () => {
    const { text = "", node = "", state = "", cloud = "" } = kept.filters;
    const wanted = text.trim().toLowerCase();
    const fits = (row) =>
      (node === "" || row[0] === +node) &&
      (state === "" || row[2] === +state) &&
      (cloud === "" || row[3] === +cloud) &&
      (!wanted || `${nameOf(row)} ${data.notes[row[9]] ?? ""}`.toLowerCase().includes(wanted));
    const found = data.rows.map((row, index) => [row, index]).filter(([row]) => fits(row));
    const key = keys[kept.sort];
    if (key !== null) found.sort(([a, i], [b, j]) => a[key] - b[key] || i - j);
    return kept.down ? found.reverse() : found;
  };

  const cloudOf = (row) => {
    const cloud = data.clouds[row[3]];
    return cloud ? make("span", cloud.name, `cloud c${row[3] % 6}`) : make("span", "–");
  };

  const table = () => {
    const found = chosen();
    order = found.map(([, index]) => index);
    const pages = Math.max(1, Math.ceil(found.length / MOST));
    kept.page = Math.min(kept.page, pages - 1);
    const body = find("#calls tbody");
    body.replaceChildren(
      ...found.slice(kept.page * MOST, (kept.page + 1) * MOST).map(([row, index]) => {
        const line = make("tr");
        line.dataset.call = index;
        const name = make("button", nameOf(row), "link");
        name.type = "button";
        const [word, text] = data.states[row[2]];
        const cells = [name, make("span", text, `dot ${word}`), cloudOf(row)];
        cells.push(took(row[4]), took(row[5]), took(row[6]));
        cells.forEach((cell, at) => {
          const td = make("td", undefined, at > 2 ? "number" : "");
          td.append(cell);
          line.append(td);
        });
        return line;
      }),
    );
    const count = (number) => number.toLocaleString("en");
    find("#found").textContent =
      found.length === data.rows.length ? count(found.length) : `${count(found.length)} of ${count(data.rows.length)}`;
    const nav = find("#pages");
    nav.hidden = pages < 2;
    find("span", nav).textContent = `${kept.page + 1} of ${pages}`;
    all("button", nav).forEach((button) => {
      const to = kept.page + +button.dataset.page;
      button.disabled = to < 0 || to >= pages;
    });
    all("#calls th").forEach((head) => {
      const is = find("button", head).dataset.sort === kept.sort;
      head.setAttribute("aria-sort", is ? (kept.down ? "descending" : "ascending") : "none");
    });
    mark();
  };

  const mark = () => {
    all(".on").forEach((one) => one.classList.remove("on"));
    if (kept.call !== null) all(`[data-call="${kept.call}"]`).forEach((one) => one.classList.add("on"));
    const node = kept.filters.node;
    if (node) all(`[data-node="${node}"]`).forEach((one) => one.classList.add("on"));
  };

  // The values of a call. The server is asked only when its panel is open, and has escaped them.
  const values = ([node, path]) => {
    const url = `${find("[data-step]").dataset.step}&node=${node}&path=${path}`;
    if (kept.values?.dataset.url !== url) kept.values = make("div", "Loading…", "step");
    const part = kept.values;
    part.dataset.url = url;
    fetch(url)
      .then((response) => (response.ok ? response.text() : Promise.reject()))
      .then((html) => (part.innerHTML = html), () => (part.textContent = "The values cannot be loaded."));
    return part;
  };

  const panel = () => {
    const aside = find("#panel");
    const row = data?.rows[kept.call];
    aside.hidden = !row;
    if (row) {
      const [node, , state, , since, queue, ran, delivery, attempts, note] = row;
      const of = data.nodes[node];
      const close = make("button", "✕", "close");
      close.type = "button";
      close.setAttribute("aria-label", "Close");
      const facts = make("dl", undefined, "facts");
      const fact = (name, value) => {
        if (value === undefined || value === null || value === "") return;
        const pair = make("div");
        const is = make("dd");
        is.append(value);
        pair.append(make("dt", name), is);
        facts.append(pair);
      };
      fact("state", make("span", data.states[state][1], `dot ${data.states[state][0]}`));
      fact("cloud", cloudOf(row));
      fact("place", data.clouds[row[3]]?.place);
      fact("sent", `${took(since)} after the start`);
      if (queue >= 0) fact("in a queue", took(queue));
      if (ran >= 0) fact(queue >= 0 ? "ran" : "since it was sent", took(ran));
      if (queue >= 0 && ran >= 0) fact("committed", `${took(since + queue + ran)} after the start`);
      if (delivery > 1) fact("delivery", delivery);
      if (attempts > 1) fact("attempts", attempts);
      fact("needs", of.needs);
      const parts = [close, make("h2", nameOf(row))];
      if (of.doc) parts.push(make("p", of.doc));
      if (data.notes[note]) {
        const text = make("p", data.notes[note], data.states[state][0] === "failed" ? "trouble" : "note");
        text.dir = "auto";
        parts.push(text);
      }
      parts.push(facts);
      if (find("[data-step]")) parts.push(values(row));
      if (of.at) parts.push(make("p", of.at, "place"));
      if (of.code) parts.push(make("pre", of.code));
      aside.replaceChildren(...parts);
    }
    mark();
  };

  const start = () => {
    const text = find("#data");
    data = text && JSON.parse(text.textContent);
    all("time[data-ms]").forEach((time) => {
      time.title = time.textContent;
      time.textContent = new Date(+time.dataset.ms).toLocaleString();
    });
    if (!data) return;
    Object.entries(kept.filters).forEach(([name, value]) => {
      const field = find("#filters").elements[name];
      if (field) field.value = value;
    });
    table();
    panel();
    showCurrentStep();
  };

  // A long graph scrolls inside its card. It follows the run until the reader scrolls it.
  const showCurrentStep = () => {
    const flow = find(".flow");
    const step = find(".node:is(.running, .waiting)", flow) ?? find(".node:is(.failed, .err)", flow);
    const middle = (element) => {
      const { top, bottom } = element.getBoundingClientRect();
      return (top + bottom) / 2;
    };

    flow.scrollTop = kept.scrolled ?? (step ? flow.scrollTop + middle(step) - middle(flow) : 0);
    const shown = flow.scrollTop;
    flow.addEventListener("scroll", () => {
      if (flow.scrollTop !== shown) kept.scrolled = flow.scrollTop;
    });
  };

  const filter = (name, value) => {
    kept.filters[name] = value;
    kept.page = 0;
    const field = find("#filters").elements[name];
    if (field) field.value = value;
    table();
  };

  document.addEventListener("input", ({ target }) => {
    if (target.closest("#filters")) filter(target.name, target.value);
  });
  document.addEventListener("submit", (event) => {
    if (event.target.id === "filters") event.preventDefault();
  });
  document.addEventListener("click", ({ target }) => {
    const at = (selector) => target.closest(selector);
    if (at(".close")) {
      const was = kept.call;
      kept.call = null;
      panel();
      find(`tr[data-call="${was}"] button`)?.focus();
    } else if (at("[data-sort]")) {
      const sort = at("[data-sort]").dataset.sort;
      kept.down = kept.sort === sort && !kept.down;
      kept.sort = sort;
      table();
    } else if (at("[data-page]")) {
      kept.page += +at("[data-page]").dataset.page;
      table();
    } else if (at("[data-call]")) {
      kept.call = +at("[data-call]").dataset.call;
      panel();
      if (at("tr")) find("#panel .close").focus();
    } else if (at("button[data-node]")) {
      const node = at("button[data-node]").dataset.node;
      filter("node", kept.filters.node === node ? "" : node);
      // A node leads to its most serious call.
      kept.call = kept.filters.node ? (chosen().sort(([a], [b]) => a[2] - b[2])[0]?.[1] ?? null) : null;
      panel();
    }
  });
  document.addEventListener("keydown", ({ key }) => {
    if (!data || kept.call === null) return;
    if (key === "Escape") find("#panel .close").click();
    const step = { ArrowDown: 1, ArrowUp: -1 }[key];
    const next = order[order.indexOf(kept.call) + step];
    if (find("#panel").contains(document.activeElement) && next !== undefined) {
      kept.call = next;
      panel();
      find("#panel .close").focus();
    }
  });

  start();

  // The server's address for updates of this page. Each update is the whole new page.
  const live = find("[data-live]")?.dataset.live;
  if (live) {
    const view = find("#view");
    let news, pressed, held;
    // An update between press and release would swallow the click.
    addEventListener("pointerdown", (event) => { pressed = !event.target.closest("select"); });
    for (const type of ["pointerup", "pointercancel", "contextmenu"]) {
      addEventListener(type, () => { pressed = false; setTimeout(() => held && heard(held)); });
    }
    const heard = (event) => {
      held = pressed && event;
      if (held) return;
      const had = document.activeElement;
      const name = ["id", "name", "data-node", "data-call", "data-sort", "href"].find((name) => had.getAttribute(name));
      const row = had.closest("tr[data-call]")?.dataset.call;
      const caret = had.type === "search" ? had.selectionStart : null;
      // Filters that are not sent yet must survive.
      const form = find("form[method=get]");
      view.innerHTML = JSON.parse(event.data);
      if (form) find("form[method=get]").replaceWith(form);
      start();
      const same = name && `${had.localName}[${name}="${CSS.escape(had.getAttribute(name))}"]`;
      const next = row ? find(`tr[data-call="${row}"] button`) : same && view.contains(find(same)) && find(same);
      next?.focus?.({ preventScroll: true });
      if (caret !== null) next?.setSelectionRange?.(caret, caret);
    };
    const tell = (text) => {
      const told = find("#news") ?? make("p", "", "trouble");
      told.id = "news";
      told.textContent = text;
      view.prepend(told);
    };
    const listen = () => {
      news = new EventSource(live);
      news.onmessage = heard;
      news.addEventListener("end", () => { news.close(); news = null; });
      news.addEventListener("trouble", (event) => tell(JSON.parse(event.data)));
      news.onerror = () => tell("The web UI's server does not respond, and may have stopped. This page is no longer updated.");
    };
    listen();
    // Disconnect a hidden page: a browser allows only a few connections to one server.
    document.addEventListener("visibilitychange", () => {
      if (!news) return;
      news.close();
      if (!document.hidden) listen();
    });
  }
})();
