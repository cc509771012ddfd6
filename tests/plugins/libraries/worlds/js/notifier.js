import { notify as template } from "./template.js";
import { request } from "./library.js";

export const notify = { ...template, deliver: () => request("post") };
