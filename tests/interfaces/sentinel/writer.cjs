// As writer.py. Neither client has a timeout, so only an event takes it away from a master that hangs.

const { readFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");

const [key, name, caFile, ...ports] = process.argv.slice(2);
const ca = readFileSync(caFile);
const password = process.env.TOKEN;
const sentinels = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const report = (error) => console.log(String(error));

const libraries = {
  async ioredis() {
    const Redis = require("ioredis");
    const options = { name, sentinels, sentinelPassword: password, sentinelTLS: { ca }, failoverDetector: true };
    const client = new Redis(options).on("error", report);
    return (value) => client.rpush(key, value);
  },
  async "node-redis"() {
    const { createSentinel } = require("@redis/client");
    const sentinelClientOptions = { password, socket: { tls: true, ca } };
    const client = createSentinel({ name, sentinelRootNodes: sentinels, sentinelClientOptions }).on("error", report);
    await client.connect();
    return (value) => client.rPush(key, value);
  },
};

libraries[key]().then(async (append) => {
  for (let number = 0; ; number++) {
    await append(String(number)).then(() => console.log(String(number)), report);
    await sleep(50);
  }
});
