//! Tokens, roles and the audit.

use http::Method;
use portolan_access::{AuditPage, IdentityKind, NewToken, Role, RoleView, Rule, SignIn, TokenView};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::Call;
use crate::resource::segment;

const ACCESS: &str = "/api/v1/access";

/// Who the client is, and what it may do.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Me {
    /// The client's name, as the audit log shows it.
    pub name: String,
    /// How the client has proved who it is.
    pub kind: IdentityKind,
    /// The name of the client's role.
    pub role: String,
    /// The description of the client's role.
    pub description: String,
    /// The rules of the client's role.
    pub rules: Vec<Rule>,
}

/// All tokens.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Tokens {
    /// The tokens, sorted by name and without their secrets.
    pub tokens: Vec<TokenView>,
}

/// All roles.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Roles {
    /// The roles, sorted by name.
    pub roles: Vec<RoleView>,
}

/// A new token. This is the only response that ever contains the token's secret.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct CreatedToken {
    /// The token's details, as in the list of tokens.
    #[serde(flatten)]
    pub view: TokenView,
    /// The token's secret. Absent if the client authenticates with a certificate instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub token: Option<Zeroizing<String>>,
}

/// Asks who the client is.
pub fn me() -> Call<Me> {
    Call::new(Method::GET, format!("{ACCESS}/me"))
}

/// The OpenID Connect provider at which people sign in.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct IdentityProvider {
    /// The provider's authorization URL. The client adds `redirect_uri`, `state`, `code_challenge_method=S256`, and its
    /// challenge as both `code_challenge` and `nonce`.
    pub authorization_url: url::Url,
}

/// Reads the OpenID Connect provider at which people sign in.
pub fn identity_provider() -> Call<IdentityProvider> {
    Call::new(Method::GET, format!("{ACCESS}/sign-in"))
}

/// Signs in with a proof from the identity provider, and returns a session token.
pub fn sign_in(proof: &SignIn) -> Call<CreatedToken> {
    Call::new(Method::POST, format!("{ACCESS}/sign-in")).with(proof)
}

/// Ends the client's session.
pub fn sign_out() -> Call<()> {
    Call::new(Method::DELETE, format!("{ACCESS}/session"))
}

/// Lists the tokens.
pub fn tokens() -> Call<Tokens> {
    Call::new(Method::GET, format!("{ACCESS}/tokens"))
}

/// Creates a token.
pub fn create_token(token: &NewToken) -> Call<CreatedToken> {
    Call::new(Method::POST, format!("{ACCESS}/tokens")).with(token)
}

/// Revokes a token.
pub fn revoke_token(name: &str) -> Call<()> {
    Call::new(Method::DELETE, format!("{ACCESS}/tokens/{}", segment(name)))
}

/// Lists the roles.
pub fn roles() -> Call<Roles> {
    Call::new(Method::GET, format!("{ACCESS}/roles"))
}

/// Creates or replaces a role.
pub fn set_role(name: &str, role: &Role) -> Call<RoleView> {
    Call::new(Method::PUT, format!("{ACCESS}/roles/{}", segment(name))).with(role)
}

/// Deletes a role.
pub fn delete_role(name: &str) -> Call<()> {
    Call::new(Method::DELETE, format!("{ACCESS}/roles/{}", segment(name)))
}

/// Reads the last entries of the audit.
pub fn audit(limit: u16) -> Call<AuditPage> {
    Call::new(Method::GET, format!("/api/v1/audit?limit={limit}"))
}

/// The path of the audit as a stream of events.
pub const AUDIT_STREAM: &str = "/api/v1/audit?watch=true";
