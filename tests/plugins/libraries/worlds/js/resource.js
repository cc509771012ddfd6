import { control as template } from "./template.js";
import { request } from "./library.js";

export const control = { ...template, observe: () => request("get") };
