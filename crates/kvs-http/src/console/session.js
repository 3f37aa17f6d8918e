// The logged-in user and the selected database.

import { DATABASE, get } from "./api.js";

/** The user's name and rights, as `/v1/whoami` returns them. It is empty until the node has responded. */
export const user = {};

/** Reads the user's current rights, and returns whether they have changed. */
export async function refreshUser(options) {
  const before = JSON.stringify(user);
  Object.assign(user, await get("/v1/whoami", options));
  return JSON.stringify(user) !== before;
}

/** Returns the selected database. Database 0 stands for the user's home database. */
export const database = () => DATABASE || user.home;

/** Returns the databases that the user can select. */
export const databases = () => user.databases.filter((number) => number !== 0 || user.home === 0);

/** Selects a database. It is part of the page's URL, so this reloads the current view. */
export function selectDatabase(number) {
  location.search = `db=${number}`;
}

/** Returns the name of a user's role. */
export const role = ({ admin, read, write }) => admin ? "admin" : write ? (read ? "read-write" : "write-only") : read ? "read-only" : "restricted";
