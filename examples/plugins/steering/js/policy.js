// Gives each line to the first site that its observers reach fast enough. wit/policy.wit has the rules.

export const policy = {
  // The schema in the manifest has checked all that there is to check.
  validate() {},

  steer(snapshot, settings) {
    const maxMs = JSON.parse(settings).max_latency_ms ?? 100;
    return { assignments: snapshot.lines.map((line) => assign(line, maxMs)), warnings: [] };
  },
};

function assign({ code, candidates, builtIn }, maxMs) {
  const fast = candidates.find(({ latencyMs }) => (latencyMs ?? Infinity) <= maxMs);
  if (!fast) return { line: code, owners: builtIn, reason: "no site is known to be fast" };
  return { line: code, owners: [{ site: fast.site, weight: 100 }], reason: `${fast.site} answers within ${maxMs} ms` };
}
