// A real OpenID provider: identity-provider.cjs ISSUER ALGORITHM REDIRECT_URI...
// Each start makes a new signing key. The groups of each account are read from groups.json at each sign-in.
const { generateKeyPairSync } = require("node:crypto");
const { readFileSync } = require("node:fs");

const [issuer, alg, ...redirects] = process.argv.slice(2);
const pair = generateKeyPairSync(alg === "ES256" ? "ec" : "rsa", { namedCurve: "P-256", modulusLength: 2048 });
const job = { client_secret: "job", grant_types: ["client_credentials"], response_types: [] };

const configuration = {
  jwks: { keys: [pair.privateKey.export({ format: "jwk" })] },
  clientDefaults: { id_token_signed_response_alg: alg },
  clients: [
    { client_id: "portolan", client_secret: process.env.SECRET, redirect_uris: redirects },
    { client_id: "repo:shop/dns:main", ...job },
    { client_id: "repo:shop/dns:fork", ...job },
  ],
  pkce: { required: () => true },
  claims: { email: ["email", "email_verified"], groups: ["groups"] },
  findAccount: (_, sub) => ({
    accountId: sub,
    claims: () => ({
      sub,
      email: `${sub}@example.com`,
      email_verified: true,
      groups: JSON.parse(readFileSync("groups.json"))[sub],
    }),
  }),
  // A job's identity token is played by a signed access token, which has the same iss, aud, sub and exp.
  features: {
    clientCredentials: { enabled: true },
    resourceIndicators: {
      getResourceServerInfo: (_, audience) => ({ audience, scope: "", accessTokenFormat: "jwt", jwt: { sign: { alg } } }),
    },
  },
};

import(require.resolve("oidc-provider")).then(({ default: Provider }) => {
  const provider = new Provider(issuer, configuration);
  // Its pages would load a font from the internet.
  provider.use(async (context, next) => {
    await next();
    if (typeof context.body === "string") context.body = context.body.replace(/@import url\(.*?\);/g, "");
  });
  const { hostname, port } = new URL(issuer);
  provider.listen(port, hostname);
});
