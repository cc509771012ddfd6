//! AWS Signature Version 4, which other vendors use under names of their own.

use super::{Draft, Moment, SECRET, hex, sha256_hex};
use crate::{
    HmacChain, Host,
    credentials::{Hash, Part},
    dns::Error,
    http::{Effect, Response},
};

/// A variant of Signature Version 4, for one service in one region.
///
/// The plugin's manifest must list `hmac` among the uses of the secret key. It must list `digest` for each credential
/// that is sent in a header, because headers are hashed. The path is signed as it is sent. AWS itself requires the path
/// to be encoded a second time.
#[derive(Clone, Copy, Debug)]
pub struct V4<'a> {
    /// The name of the signature algorithm, such as `AWS4-HMAC-SHA256`.
    pub algorithm: &'a str,
    /// The text that is put before the secret in the first HMAC key, such as `AWS4`.
    pub prefix: &'a str,
    /// The last component of the credential scope, such as `aws4_request`.
    pub terminator: &'a str,
    /// The header that has the time, such as `x-amz-date`.
    pub date_header: &'a str,
    /// The region in the credential scope, such as `us-east-1`.
    pub region: &'a str,
    /// The service in the credential scope, such as `route53`.
    pub service: &'a str,
}

impl<'a> V4<'a> {
    /// Dates, signs and sends a request.
    pub fn send(
        &self,
        host: &dyn Host,
        draft: Draft<'a>,
        effect: Effect,
    ) -> Result<Response, Error> {
        let moment = Moment::at(host.now().seconds);
        let (time, day) = (moment.basic(), moment.basic_date());
        let draft = draft.header(self.date_header, time.as_str().into());
        let hash = hex(&host.digest(Hash::Sha256, &canonical(&draft))?);

        let steps = [&day, self.region, self.service, self.terminator];
        let scope = steps.join("/");
        let to_sign = format!("{}\n{time}\n{scope}\n{hash}", self.algorithm);
        let steps = steps.into_iter().chain([to_sign.as_str()]);
        let chain = HmacChain::sha256(SECRET, steps.map(Vec::from).collect());
        let signature = hex(&host.hmac(&chain.prefixed(self.prefix))?);

        let names = draft.header_names();
        let before = format!("{} Credential=", self.algorithm);
        let after = format!("/{scope}, SignedHeaders={names}, Signature={signature}");
        draft.send(host, effect, [&before, &after])
    }
}

/// The request in canonical form.
fn canonical(draft: &Draft) -> Vec<Part> {
    let start = format!("{}\n{}\n{}", draft.method(), draft.path, draft.query);
    let mut parts = vec![Part::Text(start)];
    for (name, value) in &draft.headers {
        parts.extend([Part::Text(format!("\n{name}:")), value.clone()]);
    }
    let end = format!("\n\n{}\n{}", draft.header_names(), sha256_hex(&draft.body));
    parts.push(Part::Text(end));
    parts
}
