// The login form.

import { logIn } from "./api.js";
import { html, update } from "./dom.js";

/**
 * @param {import("./api.js").SessionState} state
 * @param {() => void} done Called after a successful login.
 */
export function loginForm({ insecure, asks_password, accepts_tokens }, done) {
  const user = html("input", { name: "user", autocomplete: "username", autocapitalize: "none", required: true, autofocus: true });
  const password = html("input", { name: "password", type: "password", autocomplete: "current-password" });
  const message = html("p", { class: "error", role: "alert", hidden: true });
  const button = html("button", { class: "primary" }, "Log in");

  /** @param {SubmitEvent} event */
  async function submit(event) {
    event.preventDefault();
    const fields = new FormData(/** @type {HTMLFormElement} */ (event.target));
    button.toggleAttribute("disabled", true);
    try {
      await logIn({ user: String(fields.get("user")), password: String(fields.get("password") ?? "") });
      done();
    } catch (error) {
      message.hidden = false;
      update(message, `Login failed: ${/** @type {Error} */ (error).message}.`);
      button.toggleAttribute("disabled", false);
    }
  }

  return html(
    "form",
    { class: "panel login", onsubmit: submit },
    html("h1", {}, "Log in"),
    html("p", { class: "muted" }, "Use a SQL role. The console shows what that role may query.", insecure && " This node runs with --insecure."),
    html("label", {}, "Role", user),
    asks_password && html("label", {}, accepts_tokens ? "Password or token" : "Password", password),
    asks_password && accepts_tokens && html("p", { class: "muted" }, "To log in with a JSON Web Token (JWT), paste it as the password."),
    message,
    button,
  );
}
