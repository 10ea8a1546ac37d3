// The login. It appears in the place of any view, so a shared link still leads to its view afterwards.

import { h, name, update } from "../static/dom.js";
import { forgetLogin, get, hasLogin, keepLogin } from "./api.js";
import { go, link, reload } from "./links.js";
import { button, errorText, field, form, set } from "./widgets.js";

/** @import { Route, User, View } from "./types.js" */

/**
 * @param {Route} route
 * @returns {View}
 */
export function loginView(route) {
  const problem = set(h("p", "problem"), { role: "alert" });
  const submit = async (/** @type {(field: string) => string} */ text) => {
    keepLogin(text("user").trim(), text("password"));
    try {
      await get(route, ["user"]);
      if (route.names[0] === "login") go([]);
      else reload();
    } catch (error) {
      forgetLogin();
      update(problem, errorText(error));
    }
  };
  return {
    title: "Log in",
    still: true,
    content: [form("card login", submit,
      h("h1", "", "Log in"), h("p", "muted", "Use the name and password of a NATS user."),
      field("Name", { name: "user", autocomplete: "username" }),
      field("Password", { name: "password", type: "password", autocomplete: "current-password", required: true }),
      problem, h("button", "primary", "Log in"))],
  };
}

/**
 * Says who is logged in, and where.
 * @param {User} caller
 * @param {() => void} logOut
 */
export const callerLine = ({ user, account, node, cluster }, logOut) => [
  h("span", "", name(user || "no user"), account !== "$G" && h("span", "", " in ", name(account)), h("span", "optional", " at ", name(node), " of ", name(cluster))),
  hasLogin() ? button("Log out", "", logOut) : link(["login"], {}, "Log in"),
];
