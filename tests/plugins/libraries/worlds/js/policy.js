import { policy as template } from "./template.js";

export const policy = { ...template, steer: (snapshot) => snapshot.missing.field };
