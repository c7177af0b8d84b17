// The entry point: logs in, and shows the page that the URL's fragment names.

import { logIn, logOut, request } from "./api.js";
import { html, update } from "./dom.js";
import { loginForm } from "./login.js";
import { dataPage } from "./pages/data.js";
import { healthPage } from "./pages/health.js";
import { jobsPage } from "./pages/jobs.js";
import { sessionsPage } from "./pages/sessions.js";
import { statementsPage } from "./pages/statements.js";

const PAGES = [
  { name: "health", title: "Health", open: healthPage },
  { name: "statements", title: "Statements", open: statementsPage },
  { name: "sessions", title: "Sessions", open: sessionsPage },
  { name: "data", title: "Data", open: dataPage },
  { name: "jobs", title: "Jobs", open: jobsPage },
];
const RETRY_MS = 2000;

const [nav, account, main] = ["nav", "#account", "main"].map((selector) => /** @type {HTMLElement} */ (document.querySelector(selector)));
/** @type {import("./api.js").Viewer | null} */
let viewer = null;
/** Stops the refreshes of the open page. */
let openPage = new AbortController();

/** @param {{automatically: boolean}} how Whether to try a login that needs no form. */
async function start({ automatically }) {
  viewer = null;
  openPage.abort();
  update(nav);
  update(account);
  try {
    /** @type {import("./api.js").SessionState} */
    let state = await request("session");
    if (!state.viewer && automatically) {
      await logIn(state.asks_password ? {} : { user: "root" }).catch((error) => {
        if (error.status !== 401) throw error;
      });
      state = await request("session");
    }
    viewer = state.viewer;
    if (viewer) showPage();
    else main.replaceChildren(loginForm(state, () => start({ automatically: false })));
  } catch (error) {
    main.replaceChildren(html("p", { class: "error", role: "alert" }, `The console cannot start: ${/** @type {Error} */ (error).message}.`));
    setTimeout(start, RETRY_MS, { automatically });
  }
}

function showPage() {
  if (!viewer) return;
  const [name, ...rest] = location.hash.slice(1).split("/");
  const page = PAGES.find((candidate) => candidate.name === name) ?? PAGES[0];
  document.title = `${page.title} · Meridian`;
  update(nav, PAGES.map((other) => html("a", { href: `#${other.name}`, "aria-current": other === page && "page" }, other.title)));
  const leave = () => logOut().finally(() => start({ automatically: false }));
  update(account, html("span", {}, viewer.user), html("button", { onclick: leave }, "Log out"));
  openPage.abort();
  openPage = new AbortController();
  const root = html("div", { class: "page", id: `${page.name}-page` });
  main.replaceChildren(root);
  page.open({ root, viewer, signal: openPage.signal, argument: rest.join("/") });
}

addEventListener("hashchange", showPage);
// No automatic login here: on an insecure node it would turn an ended session of another role into one of root.
addEventListener("session-ended", () => viewer && start({ automatically: false }));
start({ automatically: true });
