// Prints the name of the user in LOGIN, as the HTTP API at the address in the argument reports it.

import { argv, env } from "node:process";

const response = await fetch(`${argv[2]}/v1/user`, { headers: { Authorization: `Basic ${btoa(env.LOGIN ?? "")}` } });
if (!response.ok) throw new Error(`status ${response.status}`);
console.log(/** @type {{user: string}} */ (await response.json()).user);
