// Keeps the page current by fetching it again and replacing <main>. Only the server renders, so this
// script never combines a key with markup.
"use strict";
const live = document.getElementById("live");
const statusText = live.querySelector("[role=status]");
let lastResponse = new Date();

function showStatus(state, text) {
  live.className = "quiet " + state;
  if (statusText.textContent !== text) statusText.textContent = text;
}

async function refresh() {
  const reply = await fetch(location.href, {
    headers: { Accept: "text/html" }, cache: "no-store", redirect: "error", signal: AbortSignal.timeout(5000),
  });
  if (!reply.ok) throw new Error("status " + reply.status);
  const next = new DOMParser().parseFromString(await reply.text(), "text/html").querySelector("main");
  if (!next) throw new Error("unexpected page");
  lastResponse = new Date();
  // Keep the selection of a user who is about to copy a key.
  if (getSelection().isCollapsed) document.querySelector("main").replaceWith(next);
}

async function run() {
  while (!document.hidden) {
    try {
      await refresh();
      showStatus("on", getSelection().isCollapsed ? "Live" : "Paused while text is selected");
    } catch (error) {
      showStatus("off", "No response since " + lastResponse.toISOString().slice(11, 19) + " UTC.");
    }
    await new Promise((done) => setTimeout(done, 1000));
  }
  running = false;
}

let running = false;
function start() {
  if (!running && !document.hidden) {
    running = true;
    run();
  }
}
document.addEventListener("visibilitychange", start);
start();
