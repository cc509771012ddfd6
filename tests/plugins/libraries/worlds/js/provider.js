import { provider as template } from "./template.js";
import { request } from "./library.js";

export const provider = { ...template, zones: () => request("get") };
