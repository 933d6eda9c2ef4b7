// Keeps a page up to date, and shows actions in a dialog. The server renders all markup; this script only moves it into place.
'use strict';

const REQUEST_TIMEOUT_MS = 30_000;
const STALE_AFTER_MS = 5_000;
const prefersDark = matchMedia('(prefers-color-scheme: dark)');

function applyTheme() {
  document.documentElement.dataset.bsTheme = localStorage.getItem('theme') ?? (prefersDark.matches ? 'dark' : 'light');
  document.dispatchEvent(new Event('console:theme'));
}

// This runs before the body is parsed, so that a dark page is never light for a moment.
applyTheme();
prefersDark.addEventListener('change', applyTheme);

async function fetchPage(url, options = {}) {
  const response = await fetch(url, {
    ...options,
    headers: { Accept: 'text/html', ...options.headers },
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  });
  if (response.status === 414 || response.status === 431)
    throw new Error('The value is too long for the console, and nothing was written. Use tkv with put --file.');
  const text = await response.text();
  if (!response.headers.get('Content-Type')?.startsWith('text/html'))
    throw new Error(text || `status ${response.status}`);
  return { ok: response.ok, page: new DOMParser().parseFromString(text, 'text/html') };
}

// Makes a node look like another one. Elements are kept where possible, so that focus, scrolling and animations go on.
function morph(node, wanted) {
  if (node.nodeType !== Node.ELEMENT_NODE) {
    if (node.nodeValue !== wanted.nodeValue)
      node.nodeValue = wanted.nodeValue;
    return;
  }
  // A form holds what the user is typing, and a chart what the chart library has drawn.
  if (node.tagName === 'FORM')
    return;
  if (node.dataset.chart) {
    node.dataset.chart = wanted.dataset.chart;
    return;
  }
  for (const { name } of [...node.attributes])
    if (!wanted.hasAttribute(name))
      node.removeAttribute(name);
  for (const { name, value } of wanted.attributes)
    if (node.getAttribute(name) !== value)
      node.setAttribute(name, value);

  let next = node.firstChild;
  for (const child of [...wanted.childNodes]) {
    let match = next;
    while (match && identity(match) !== identity(child))
      match = child.nodeType === Node.ELEMENT_NODE ? match.nextSibling : null;
    if (!match) {
      node.insertBefore(child, next);
      continue;
    }
    removeUntil(next, match);
    next = match.nextSibling;
    morph(match, child);
  }
  removeUntil(next, null);
}

// A row is known by its first link, and an action by its URL, so that the focus never passes to another object.
function identity(node) {
  const link = node.nodeName === 'TR' ? node.querySelector('a') : node.matches?.('a[data-dialog]') ? node : null;
  const kind = `${node.nodeName} ${node.id} ${node.dataset?.chart !== undefined} ${node.classList?.contains('alert')}`;
  return `${kind} ${link?.getAttribute('href')}`;
}

function removeUntil(first, end) {
  while (first !== end) {
    const next = first.nextSibling;
    first.remove();
    first = next;
  }
}

let updatedAt = new Date();

// Marks the page as out of date for a reason, or as current for null. An error page is never out of date.
function setStale(reason) {
  const notice = document.getElementById('offline');
  const text = `${reason} The page is as it was at ${updatedAt.toISOString().slice(11, 19)} UTC.`;
  if (reason !== null && notice.textContent !== text)
    notice.textContent = text;
  notice.hidden = reason === null || document.querySelector('#page [role=alert]:not(.refusal)') !== null;
  document.body.classList.toggle('stale', !notice.hidden);
}

// Returns why the page must stay as it is, or null. An update would take a selection away while the user copies it,
// but a change of the cluster's health matters more.
function reasonToHold(page) {
  const healthOf = source => source.querySelector('#health a')?.textContent;
  if (document.getElementById('pause').ariaPressed === 'true')
    return 'Updates are paused.';
  return !getSelection().isCollapsed && healthOf(page) === healthOf(document) ? 'Updates wait while text is selected.' : null;
}

// A page that is held is still read, which keeps its watch running.
async function refresh({ mayHold }) {
  const silent = 'The console does not respond. Every other node or instance serves it, too.';
  // A frozen node neither answers nor refuses.
  const timeout = setTimeout(() => setStale(silent), STALE_AFTER_MS);
  try {
    const { ok, page } = await fetchPage(location.href, { headers: { 'X-Refresh': '1' } });
    if (!ok)
      throw new Error(page.querySelector('#page [role=alert]').textContent);
    const held = mayHold ? reasonToHold(page) : null;
    if (held)
      return setStale(Date.now() - updatedAt > STALE_AFTER_MS ? held : null);
    // After an error page or an upgrade, the page needs other scripts.
    if (page.head.innerHTML !== document.head.innerHTML)
      return location.reload();
    for (const part of document.querySelectorAll('[data-live]'))
      morph(part, page.getElementById(part.id));
    document.dispatchEvent(new Event('console:update'));
    updatedAt = new Date();
    setStale(null);
  } catch (error) {
    setStale(error.name === 'Error' ? error.message : silent);
  } finally {
    clearTimeout(timeout);
  }
}

async function refreshForEver() {
  for (let seconds; (seconds = Number(document.getElementById('page').dataset.refresh)) > 0;) {
    await new Promise(resolve => setTimeout(resolve, seconds * 1000));
    if (!document.hidden)
      await refresh({ mayHold: true });
  }
}

async function showInDialog(url, method) {
  const dialog = document.getElementById('dialog');
  dialog.querySelector('button')?.setAttribute('disabled', '');
  try {
    dialog.replaceChildren((await fetchPage(url, { method })).page.querySelector('[data-dialog-content]'));
  } catch (error) {
    const message = Object.assign(document.createElement('p'), { id: 'dialog-title', className: 'card confirmation' });
    const doubt = method === 'POST' ? ' The action may or may not have happened: look at the events.' : '';
    message.textContent = `${error.name === 'Error' ? error.message : 'The console does not respond.'}${doubt} Press Escape to close.`;
    dialog.replaceChildren(message);
  }
  if (!dialog.open)
    dialog.showModal();
  dialog.querySelector('[data-close]')?.focus();
  if (method === 'POST')
    await refresh({ mayHold: false });
}

document.addEventListener('click', event => {
  const link = event.target.closest('a');
  if (link?.matches('dialog [data-close]')) {
    event.preventDefault();
    link.closest('dialog').close();
  } else if (link?.matches('[data-dialog]')) {
    event.preventDefault();
    showInDialog(link.href, 'GET');
  }
});

function urlOf(form) {
  return form.method === 'post' ? form.action : `${form.action}?${new URLSearchParams(new FormData(form))}`;
}

// A search that is refused stays on its page, with what the user has typed.
async function search(form) {
  form.querySelector('.refusal')?.remove();
  let reason;
  try {
    const { ok, page } = await fetchPage(urlOf(form));
    if (ok)
      return location.assign(urlOf(form));
    reason = page.querySelector('#page [role=alert]').textContent;
  } catch (error) {
    reason = error.name === 'Error' ? error.message : 'The console does not respond.';
  }
  form.append(Object.assign(document.createElement('p'), { className: 'refusal alert alert-warning', role: 'alert', textContent: reason }));
}

document.addEventListener('submit', event => {
  const form = event.target;
  if (form.matches('[data-dialog]')) {
    event.preventDefault();
    showInDialog(urlOf(form), form.method.toUpperCase());
  } else if (form.matches('[role=search]')) {
    event.preventDefault();
    search(form);
  }
});

// A form that writes a key follows the keyspace and the kind that are chosen above it.
document.addEventListener('change', ({ target }) => {
  for (const field of document.querySelectorAll('[data-follows]'))
    if (target.matches('[role=search] select') && field.name === target.name)
      field.value = target.value;
});

document.addEventListener('DOMContentLoaded', () => {
  const pause = document.getElementById('pause');
  pause.hidden = document.getElementById('page').dataset.refresh === '0';
  pause.addEventListener('click', () => (pause.ariaPressed = String(pause.ariaPressed !== 'true')));
  document.getElementById('theme').addEventListener('click', () => {
    localStorage.setItem('theme', document.documentElement.dataset.bsTheme === 'dark' ? 'light' : 'dark');
    applyTheme();
  });
  refreshForEver();
});
